"""A busy worker of apalis 1.0.0 sends no heartbeats, so another worker repeats its jobs."""

from loopback import expect, stack_of, wait_for


def starts(**settings: str) -> int:
    """Runs two long jobs on two healthy workers, and returns how often the first job starts."""
    with stack_of("job-queues/apalis") as stack:
        stack.env |= {"REDIS_URL": f"redis://127.0.0.1:{stack.redis()[1]}", **settings}
        stack.start("app", "adapter app")
        stack.enqueue(1, seconds=8)
        stack.enqueue(2, seconds=8)
        stack.start("worker-1", "adapter worker")
        expect(wait_for(lambda: stack.count("start", 1) + stack.count("start", 2)), "one starts")
        first = 1 if stack.count("start", 1) else 2
        stack.start("worker-2", "adapter worker")
        wait_for(lambda: stack.count("finish", 1) > 1 or stack.count("finish", 2) > 1, 25)
        return stack.count("start", first)


expect(starts(BATCH_SIZE="1") == 1, "control: with batches of one, the first job runs once")
expect(starts() > 1, "BUG: with the default batches, it runs twice, without any fault")
