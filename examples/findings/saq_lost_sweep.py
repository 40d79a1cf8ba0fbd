"""SAQ on Redis loses a stuck job if the worker that sweeps it dies within the next 5 s."""

import subprocess
import time

from loopback import expect, stack_of, wait_for


def redis(*command: str) -> str:
    client = ["redis-cli", "-h", "127.0.0.1", "-p", str(port)]
    return subprocess.check_output([*client, *command], text=True).strip()


def interrupt(job: int) -> None:
    # A job that the worker takes as it starts can be swept at once.
    worker.await_output("Worker starting")
    time.sleep(1)
    stack.enqueue(job, seconds=2)
    expect(wait_for(lambda: stack.count("start", job)), f"the worker is killed during job {job}")
    worker.kill()
    worker.start()


with stack_of("job-queues/saq") as stack:
    port = stack.redis()[1]
    stack.env["REDIS_URL"] = f"redis://127.0.0.1:{port}"
    stack.start("app", "python -m adapter")
    worker = stack.start("worker", "saq adapter.settings --verbose")

    interrupt(1)
    worker.await_output("Sweeping job")
    time.sleep(2)
    worker.kill()
    print("it is killed again, 2 s after it has begun to sweep job 1")
    worker.start()

    interrupt(2)
    expect(wait_for(lambda: stack.count("finish", 2)), "control: job 2 is swept, and runs again")

    stored = [redis("get", key) for key in redis("keys", "saq:job:*").split()]
    is_aborting = any('"id": 1,' in it and '"aborting"' in it for it in stored)
    expect(is_aborting, 'the status of job 1 is still "aborting"')
    places = [f"saq:default:{it}" for it in ["queued", "active", "incomplete"]]
    is_empty = wait_for(lambda: redis("exists", *places) == "0", 5)
    expect(is_empty, "Redis lists no job as queued, active or incomplete")
    expect(stack.count("start", 1) == 1, "so job 1 never runs again")
