"""After a restart of Redis, Dramatiq's worker forgets its delayed messages, but keeps them."""

import threading
import time

from loopback import Proxy, expect, stack_of, wait_for

fetched = threading.Event()


def watch(chunk: bytes, to_server: bool) -> bool:
    if not to_server and b"message_id" in chunk:
        fetched.set()
    return True


with stack_of("job-queues/dramatiq") as stack:
    redis, port = stack.redis()
    proxy = Proxy(port)
    stack.start("app", "python -m adapter", REDIS_URL=f"redis://127.0.0.1:{port}")
    command = "dramatiq adapter --processes 1 --threads 1"
    worker = stack.start("worker", command, REDIS_URL=f"redis://127.0.0.1:{proxy.port}")
    worker.await_output("Worker process is ready")

    proxy.filter = watch
    stack.enqueue(1, delay=8)
    expect(fetched.wait(30), "the worker fetches job 1, to hold it back for 8 s")
    time.sleep(1)
    redis.kill()
    worker.await_output("(default.DQ)] [CRITICAL] Consumer encountered a connection error")
    redis.start()
    redis.await_output("Ready to accept connections")

    stack.enqueue(2, delay=1)
    expect(wait_for(lambda: stack.count("finish", 2)), "after Redis's restart, delayed job 2 runs")
    expect(not wait_for(lambda: stack.count("start", 1), 30), "job 1 does not start within 30 s")
    worker.kill()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 1)), "control: it runs once the worker has died")
