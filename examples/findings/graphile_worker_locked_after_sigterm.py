"""Graphile Worker 0.18.0 leaves a finished job and its queue locked after a graceful shutdown."""

import signal

from loopback import expect, stack_of, wait_for

COMMAND = "node $TRIBUNAL_PROJECT/adapter.mjs"


def queue_goes_on(**settings: str) -> bool:
    with stack_of("job-queues/graphile-worker") as stack:
        url = f"postgres://postgres@127.0.0.1:{stack.postgres()[1]}/postgres"
        stack.env |= {"DATABASE_URL": url, "EXCUSE_LOCKED": "1", **settings}
        stack.start("app", f"{COMMAND} app")
        stack.enqueue(1, seconds=2)
        stack.enqueue(2)
        worker = stack.start("worker", f"{COMMAND} worker")
        worker.await_output("start job 1")

        worker.signal(signal.SIGTERM)
        worker.await_output("Global graceful shutdown complete")
        wait_for(lambda: not worker.is_running())
        expect(stack.count("finish", 1), "after SIGTERM, the worker finishes job 1, and exits")
        worker.start()
        worker.await_output("Worker connected")
        if wait_for(lambda: stack.count("finish", 2), 15):
            return True
        expect(stack.ask("failed") in ("[1,2]", "[2,1]"), "job 1 and its queue are still locked")
        return False


expect(queue_goes_on(BATCHED="1"), "control: with `completeJobBatchDelay`, job 2 runs next")
expect(not queue_goes_on(), "BUG: by default, the restarted worker does not run job 2")
