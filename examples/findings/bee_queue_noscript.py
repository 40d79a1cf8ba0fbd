"""Bee-Queue 2.0.0 cannot enqueue any more after Redis has restarted."""

import time

from loopback import expect, stack_of

JOB = {"id": 2, "key": "a", "seconds": 0, "delay": 0, "fails_once": False}

with stack_of("job-queues/bee-queue") as stack:
    redis, port = stack.redis()
    stack.env["REDIS_URL"] = f"redis://127.0.0.1:{port}"
    app = stack.start("app", "node $TRIBUNAL_PROJECT/adapter.mjs app")
    stack.enqueue(1)

    redis.kill()
    redis.start()
    redis.await_output("Ready to accept connections")
    for _ in range(3):
        time.sleep(5)
        expect("NOSCRIPT" in stack.ask(JOB), "BUG: Redis is back, but saving fails with NOSCRIPT")

    app.kill()
    app.start()
    expect(stack.ask(JOB) == "ok", "control: a restarted app can save the job")
