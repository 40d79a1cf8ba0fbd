"""If Dramatiq cannot enqueue a failed message's retry, it acknowledges the message anyway."""

import subprocess

from loopback import Proxy, expect, stack_of, wait_for

with stack_of("job-queues/dramatiq") as stack:
    port = stack.redis()[1]
    proxy = Proxy(port)
    stack.start("app", "python -m adapter", REDIS_URL=f"redis://127.0.0.1:{port}")
    command = "dramatiq adapter --processes 1 --threads 1"
    worker = stack.start("worker", command, REDIS_URL=f"redis://127.0.0.1:{proxy.port}")
    worker.await_output("Worker process is ready")

    stack.enqueue(1, fails_once=True)
    expect(wait_for(lambda: stack.count("finish", 1)), "control: job 1 fails, and is retried")

    forward, proxy.filter = proxy.filter, lambda chunk, to_server: b"\nenqueue\r" not in chunk
    stack.enqueue(2, fails_once=True)
    worker.await_output("Unexpected failure in after_process_message")
    expect(stack.count("fail", 2), "job 2 fails, and the connection breaks as its retry is sent")
    proxy.filter = forward

    keys = ["redis-cli", "-h", "127.0.0.1", "-p", str(port), "keys", "*.msgs"]
    is_empty = wait_for(lambda: not subprocess.check_output(keys).strip())
    expect(is_empty, "Redis has no message left, not even a dead letter")
    expect(stack.count("start", 2) == 1, "so job 2 is never retried")
