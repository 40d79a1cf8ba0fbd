"""Celery on Redis loses a job if a process dies between BRPOP and the write to `unacked`."""

import subprocess
import time
from collections.abc import Callable

from loopback import Process, Proxy, expect, stack_of, wait_for


def kill_before_the_write(victim: Process) -> Callable[[bytes, bool], bool]:
    def on_chunk(chunk: bytes, to_server: bool) -> bool:
        if to_server and b"ZADD" in chunk and b"unacked_index" in chunk:
            victim.kill()
            return False
        return True

    return on_chunk


with stack_of("job-queues/celery") as stack:
    redis, port = stack.redis()
    proxy = Proxy(port)
    stack.start("app", "python -m adapter", REDIS_URL=f"redis://127.0.0.1:{port}")
    command = "celery -A adapter worker --concurrency 1 --loglevel info"
    worker = stack.start("worker", command, REDIS_URL=f"redis://127.0.0.1:{proxy.port}")
    worker.await_output("ready.")

    forward = proxy.filter
    for job, victim in [(1, redis), (2, worker)]:
        proxy.filter = kill_before_the_write(victim)
        stack.enqueue(job)
        victim.process.wait(60)
        print(f"{victim.home.name} is killed after BRPOP has returned job {job}")
        proxy.filter = forward
        victim.start()
        time.sleep(1)

    stack.enqueue(3, seconds=2)
    expect(wait_for(lambda: stack.count("start", 3)), "control: the worker starts job 3")
    worker.kill()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 3)), "control: job 3 survives the worker's death")

    exists = ["redis-cli", "-h", "127.0.0.1", "-p", str(port), "exists", "celery", "unacked"]
    expect(wait_for(lambda: int(subprocess.check_output(exists)) == 0), "Redis has no job left")
    expect(stack.count("start", 1) + stack.count("start", 2) == 0, "so jobs 1 and 2 are lost")
