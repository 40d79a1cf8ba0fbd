"""redis-semaphore's Mutex stays `isAcquired` after it has expired, while Redis does not answer."""

from lock_users import Link, User, expect_two_holders
from loopback import expect, stack_of, wait_for

with stack_of("locks/redis-semaphore") as stack:
    link = Link(port := stack.redis()[1])
    a, b = (
        User(stack, "node adapter.mjs", LEASE="3", REDIS_URLS=f"redis://127.0.0.1:{it}")
        for it in (link.port, port)
    )
    expect(a.acquires(), "A acquires the lock")
    expect(not b.ask("acquire"), "control: B cannot, for two leases")
    link.is_up.clear()
    expect_two_holders(a, b, 10)
    link.is_up.set()
    expect(wait_for(lambda: not a.ask("holds")), "A learns of the loss only after the partition")
