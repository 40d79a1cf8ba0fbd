"""apalis-redis 1.0.0 ignores idempotency keys, unless `idempotency_ttl` is set."""

import time

from loopback import expect, stack_of, wait_for


def runs(**settings: str) -> int:
    """Enqueues one job twice with the same key, and returns how often it runs."""
    with stack_of("job-queues/apalis") as stack:
        stack.env |= {"REDIS_URL": f"redis://127.0.0.1:{stack.redis()[1]}", **settings}
        stack.start("app", "adapter app")
        stack.start("worker", "adapter worker")
        stack.enqueue(1)
        stack.enqueue(1)
        wait_for(lambda: stack.count("finish", 1))
        time.sleep(2)
        return stack.count("finish", 1)


expect(runs(IDEMPOTENCY_TTL="3600") == 1, "control: with a TTL of an hour, the job runs once")
expect(runs() == 2, "BUG: with the default, under which keys do not expire, it runs twice")
