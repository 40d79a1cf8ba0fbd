"""A worker of BullMQ 6.9.0 that starts while PostgreSQL is down never takes a job."""

import signal
import time

from loopback import expect, stack_of, wait_for

COMMAND = "node $TRIBUNAL_PROJECT/adapter.mjs"


def recovers(backend: str) -> bool:
    with stack_of("job-queues/bullmq") as stack:
        if backend == "redis":
            server, port = stack.redis()
            stack.env["REDIS_URL"] = f"redis://127.0.0.1:{port}"
        else:
            server, port = stack.postgres()
            stack.env["DATABASE_URL"] = f"postgres://postgres@127.0.0.1:{port}/postgres"
        stack.start("app", f"{COMMAND} app")
        stack.enqueue(1)

        server.signal(signal.SIGINT)
        wait_for(lambda: not server.is_running())
        worker = stack.start("worker", f"{COMMAND} worker")
        worker.await_output("worker ready")
        time.sleep(2)
        server.start()
        server.await_output("eady to accept connections")

        # BullMQ tries again after 15 s.
        if wait_for(lambda: stack.count("finish", 1), 40):
            return True
        expect(worker.is_running(), f"the worker is alive, and has printed {worker.output()!r}")
        worker.kill()
        worker.start()
        expect(wait_for(lambda: stack.count("finish", 1)), "a restarted worker runs the job")
        return False


expect(recovers("redis"), "control: on Redis, the worker runs the job once the server is back")
expect(not recovers("postgres"), "BUG: on PostgreSQL, it was still idle after 40 s")
