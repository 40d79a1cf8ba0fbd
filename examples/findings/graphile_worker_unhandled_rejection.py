"""Graphile Worker 0.18.0 ends the process if the connection breaks as it completes a job."""

from loopback import Proxy, expect, stack_of, wait_for

COMMAND = "node $TRIBUNAL_PROJECT/adapter.mjs"


def exit_status(**settings: str) -> int | None:
    with stack_of("job-queues/graphile-worker") as stack:
        proxy = Proxy(stack.postgres()[1])
        proxy.filter = lambda chunk, to_server: b"complete_job_q/" not in chunk
        url = f"postgres://postgres@127.0.0.1:{proxy.port}/postgres"
        stack.env |= {"DATABASE_URL": url, **settings}
        stack.start("app", f"{COMMAND} app")
        stack.enqueue(1)
        worker = stack.start("worker", f"{COMMAND} worker")
        worker.await_output("Connection terminated unexpectedly")
        wait_for(lambda: not worker.is_running(), 30)
        return worker.process.poll()


expect(exit_status(BATCHED="1") == 3, "control: with `completeJobBatchDelay`, the runner stops")
expect(exit_status() == 1, "BUG: by default, the process dies of an unhandled rejection")
