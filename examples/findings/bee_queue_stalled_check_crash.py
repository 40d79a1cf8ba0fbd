"""In Bee-Queue 2.0.0, an error in `checkStalledJobs(interval, callback)` ends the process."""

import threading

from loopback import Proxy, expect, stack_of, wait_for


def survives(**settings: str) -> bool:
    """Breaks the connection during one periodic check. Redis keeps running."""
    with stack_of("job-queues/bee-queue") as stack:
        proxy, checks, is_broken = Proxy(stack.redis()[1]), list[bytes](), threading.Event()

        def drop_third_check(chunk: bytes, to_server: bool) -> bool:
            checks.extend([chunk] * chunk.count(b"stallBlock\r\n"))
            if len(checks) < 3 or is_broken.is_set():
                return True
            is_broken.set()
            return False

        proxy.filter = drop_third_check
        stack.env |= {"REDIS_URL": f"redis://127.0.0.1:{proxy.port}", **settings}
        worker = stack.start("worker", "node $TRIBUNAL_PROJECT/adapter.mjs worker")
        expect(is_broken.wait(30), "the connection breaks during a check")
        worker.await_output("AbortError")
        return not wait_for(lambda: not worker.is_running(), 5)


expect(survives(NO_CALLBACK="1"), "control: without a callback, the worker goes on")
expect(not survives(), "BUG: with a callback, it dies of an unhandled rejection")
