"""RQ loses a job with `Retry(interval=…)` if its worker dies while it schedules the retry."""

import os
import signal
import subprocess
from pathlib import Path

from loopback import Proxy, expect, stack_of, wait_for


def redis(*command: str) -> str:
    client = ["redis-cli", "-h", "127.0.0.1", "-p", str(port)]
    return subprocess.check_output([*client, *command], text=True).strip()


def kill_worker() -> None:
    """Kills the work horse too, which has a process group of its own."""
    pid = worker.process.pid
    worker.signal(signal.SIGSTOP)
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        os.kill(int(child), signal.SIGKILL)
    worker.kill()


def kill_before_the_transaction(chunk: bytes, to_server: bool) -> bool:
    if to_server and b"MULTI" in chunk and b"rq:scheduled:default" in chunk:
        kill_worker()
        return False
    return True


with stack_of("job-queues/rq") as stack:
    port = stack.redis()[1]
    proxy = Proxy(port)
    stack.start("app", "python -m adapter", REDIS_URL=f"redis://127.0.0.1:{port}")
    timers = "--worker-ttl 18 --maintenance-interval 5 --job-monitoring-interval 1"
    worker = stack.start("worker", f"rq worker -u redis://127.0.0.1:{proxy.port} -s {timers}")

    forward, proxy.filter = proxy.filter, kill_before_the_transaction
    stack.enqueue(1, fails_once=True)
    key = redis("keys", "rq:job:*")
    worker.process.wait(60)
    expect(stack.count("fail", 1), "job 1 fails, and the worker is killed as it schedules a retry")
    proxy.filter = forward
    worker.start()

    stack.enqueue(2, seconds=2)
    expect(wait_for(lambda: stack.count("start", 2)), "control: the worker starts job 2")
    kill_worker()
    worker.start()
    expect(wait_for(lambda: stack.count("finish", 2), 90), "control: job 2 survives its death")

    expect(redis("hget", key, "status") == "scheduled", 'the status of job 1 is "scheduled"')
    places = ["queue:default", "queue:default:intermediate"]
    places += [f"{registry}:default" for registry in ["scheduled", "wip", "failed"]]
    is_empty = wait_for(lambda: redis("exists", *(f"rq:{it}" for it in places)) == "0", 5)
    expect(is_empty, "the queue and the registries of scheduled, started and failed jobs are empty")
    expect(stack.count("start", 1) == 1, "so job 1 is never retried")
