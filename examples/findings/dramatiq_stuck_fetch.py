"""If the reply to a fetch is lost, Dramatiq's message is stuck for as long as the worker lives."""

import threading

from loopback import Proxy, expect, stack_of, wait_for

dropped = threading.Event()


def drop_one_reply(chunk: bytes, to_server: bool) -> bool:
    if not to_server and b"message_id" in chunk and not dropped.is_set():
        dropped.set()
        return False
    return True


with stack_of("job-queues/dramatiq") as stack:
    port = stack.redis()[1]
    proxy = Proxy(port)
    stack.start("app", "python -m adapter", REDIS_URL=f"redis://127.0.0.1:{port}")
    command = "dramatiq adapter --processes 1 --threads 1"
    worker = stack.start("worker", command, REDIS_URL=f"redis://127.0.0.1:{proxy.port}")
    worker.await_output("Worker process is ready")

    proxy.filter = drop_one_reply
    stack.enqueue(1)
    expect(dropped.wait(30), "the connection breaks while Redis sends job 1 to the worker")
    stack.enqueue(2)
    expect(wait_for(lambda: stack.count("finish", 2)), "the worker reconnects, and runs job 2")
    expect(not wait_for(lambda: stack.count("start", 1), 30), "job 1 does not start within 30 s")
    worker.kill()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 1)), "control: it runs once the worker has died")
