"""If procrastinate cannot store a job's result, the job and its lock stay with a live worker."""

import signal
import threading

from loopback import Proxy, expect, stack_of, wait_for

dropped = threading.Event()


def drop_one_result(chunk: bytes, to_server: bool) -> bool:
    if b"procrastinate_retry_job" in chunk and not dropped.is_set():
        dropped.set()
        return False
    return True


with stack_of("job-queues/procrastinate") as stack:
    port = stack.postgres()[1]
    proxy = Proxy(port)
    proxy.filter = drop_one_result
    url = "postgresql://postgres@127.0.0.1:{}/postgres".format
    stack.start("app", "python -m adapter", DATABASE_URL=url(port))
    stack.enqueue(1, key="a", fails_once=True)
    command = "procrastinate --app adapter.app worker --concurrency 2"
    worker = stack.start("worker", command, DATABASE_URL=url(proxy.port))
    expect(dropped.wait(60), "job 1 fails, and the connection breaks as the worker stores that")

    stack.enqueue(2, key="a")
    stack.enqueue(3, key="b", fails_once=True)
    expect(wait_for(lambda: stack.count("finish", 3)), "control: job 3 fails, and is retried")
    # A worker counts as stalled after 30 s, and the adapter looks for stalled jobs every 15 s.
    has_run = wait_for(lambda: stack.count("finish", 1) or stack.count("start", 2), 50)
    expect(not has_run, "within 50 s, job 1 is not retried, and job 2 does not get its lock")
    expect(worker.is_running(), "the worker is still running")
    worker.signal(signal.SIGTERM)
    worker.process.wait(30)
    worker.start()
    have_run = wait_for(lambda: stack.count("finish", 1) and stack.count("finish", 2))
    expect(have_run, "control: both run after a restart of the worker")
