"""DBOS does not recover a workflow whose claim commits after the crashed worker has restarted."""

import threading

from loopback import Proxy, expect, stack_of, wait_for

held, released = threading.Event(), threading.Event()
claimers = set[int]()


def delay_one_commit(chunk: bytes, to_server: bool) -> bool:
    # The proxy has a thread for each connection and direction.
    if b"UPDATE" in chunk and b"recovery_attempts + " in chunk:
        claimers.add(threading.get_ident())
    elif b"COMMIT" in chunk and threading.get_ident() in claimers and not held.is_set():
        held.set()
        released.wait()
    return True


with stack_of("job-queues/dbos") as stack:
    port = stack.postgres()[1]
    proxy = Proxy(port)
    url = "postgresql://postgres@127.0.0.1:{}/postgres".format
    worker = stack.start("worker", "python -m adapter worker", DATABASE_URL=url(proxy.port))
    worker.await_output("Taking jobs")
    stack.start("app", "python -m adapter app", DATABASE_URL=url(port))

    proxy.filter = delay_one_commit
    stack.enqueue(1)
    expect(held.wait(30), "the worker claims job 1, and the network delays its COMMIT")
    worker.kill()
    worker.start()
    worker.await_output("Taking jobs")
    expect("No workflows to recover" in worker.output(), "it restarts, and has nothing to recover")
    released.set()

    stack.enqueue(2)
    expect(wait_for(lambda: stack.count("finish", 2)), "the COMMIT arrives, and job 2 runs")
    expect(not wait_for(lambda: stack.count("start", 1), 30), "job 1 does not start within 30 s")
    worker.kill()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 1)), "control: it runs after another restart")
