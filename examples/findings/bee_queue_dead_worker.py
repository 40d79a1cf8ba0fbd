"""A worker of Bee-Queue 2.0.0 never takes a job if its first check for stalled jobs fails."""

import threading

from loopback import Proxy, expect, stack_of, wait_for

COMMAND = "node $TRIBUNAL_PROJECT/adapter.mjs"

with stack_of("job-queues/bee-queue") as stack:
    port = stack.redis()[1]
    proxy, is_broken = Proxy(port), threading.Event()

    def drop_first_check(chunk: bytes, to_server: bool) -> bool:
        if b"stallBlock\r\n" not in chunk or is_broken.is_set():
            return True
        is_broken.set()
        return False

    proxy.filter = drop_first_check
    stack.env |= {"REDIS_URL": f"redis://127.0.0.1:{proxy.port}", "NO_CALLBACK": "1"}
    worker = stack.start("worker", f"{COMMAND} worker")
    expect(is_broken.wait(30), "the connection breaks once, during the first check")
    stack.start("app", f"{COMMAND} app", REDIS_URL=f"redis://127.0.0.1:{port}")
    stack.enqueue(1)
    is_idle = not wait_for(lambda: stack.count("start", 1), 30)
    expect(is_idle and worker.is_running(), "BUG: the worker is alive, but idle for 30 s")

    worker.kill()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 1)), "control: a restarted worker runs the job")
