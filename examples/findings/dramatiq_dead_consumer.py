"""If Redis stalls while Dramatiq holds a delayed message, the delay queue's consumer dies."""

import signal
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
    redis.signal(signal.SIGSTOP)
    time.sleep(15)
    redis.signal(signal.SIGCONT)
    expect("Exception in thread" in worker.output(), "Redis stalls for 15 s, and a thread dies")

    stack.enqueue(2, delay=1)
    stack.enqueue(3, fails_once=True)
    stack.enqueue(4)
    expect(wait_for(lambda: stack.count("finish", 4)), "the worker lives, and runs plain job 4")
    has_run = wait_for(lambda: stack.count("start", 2) or stack.count("finish", 3), 20)
    expect(not has_run, "within 20 s, neither delayed job 2 nor the retry of job 3 runs")
    worker.kill()
    worker.start()
    have_run = wait_for(lambda: stack.count("finish", 2) and stack.count("finish", 3))
    expect(have_run, "control: they run after a restart of the worker")
