"""A refresh that fails ends the process of redis-semaphore's user, despite `onLockLost`."""

import time

from lock_users import Link, User
from loopback import expect, stack_of, wait_for

with stack_of("locks/redis-semaphore") as stack:
    link = Link(stack.redis()[1])
    url, settings = f"redis://127.0.0.1:{link.port}", '{"commandTimeout": 1000}'
    user = User(stack, "node adapter.mjs", LEASE="8", REDIS_URLS=url, IOREDIS=settings)
    expect(user.acquires(), "A acquires the lock")
    time.sleep(3)
    expect(user.ask("holds"), "control: it survives a refresh")
    link.is_up.clear()
    expect(wait_for(user.process.poll, 6), "BUG: its process exits when a refresh times out")
    expect("Command timed out" in user.log.read_text(), "the error is ioredis's timeout")
