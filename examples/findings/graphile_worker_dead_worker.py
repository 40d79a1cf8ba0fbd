"""Graphile Worker 0.18.0 never takes a job if its first query for the tasks' ids fails."""

import threading

from loopback import Proxy, expect, stack_of, wait_for

COMMAND = "node $TRIBUNAL_PROJECT/adapter.mjs"

with stack_of("job-queues/graphile-worker") as stack:
    proxy, is_broken = Proxy(stack.postgres()[1]), threading.Event()

    def drop_first_lookup(chunk: bytes, to_server: bool) -> bool:
        if b"select id, identifier from" not in chunk or is_broken.is_set():
            return True
        is_broken.set()
        return False

    stack.env["DATABASE_URL"] = f"postgres://postgres@127.0.0.1:{proxy.port}/postgres"
    stack.start("app", f"{COMMAND} app")
    stack.enqueue(1)
    proxy.filter = drop_first_lookup
    worker = stack.start("worker", f"{COMMAND} worker")
    worker.await_output("Worker connected and looking for jobs")
    expect(is_broken.wait(30), "one connection breaks, once")
    stack.enqueue(2)
    is_idle = not wait_for(lambda: stack.count("start", 1) + stack.count("start", 2), 30)
    expect(is_idle and worker.is_running(), "BUG: the worker is alive, but idle for 30 s")

    worker.kill()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 2)), "control: a restarted worker runs the jobs")
