"""redis-semaphore's RedlockMutex has two holders if one server in three does not answer."""

import threading

from lock_users import Link, User, expect_two_holders
from loopback import expect, stack_of

with stack_of("locks/redis-semaphore") as stack:
    ports = [stack.redis()[1] for _ in range(3)]
    link = Link(ports[2])
    a, b = (
        User(stack, "node adapter.mjs", LEASE="8", REDIS_URLS=urls)
        for urls in (
            " ".join(f"redis://127.0.0.1:{it}" for it in [*ports[:2], last])
            for last in (link.port, ports[2])
        )
    )
    expect(a.acquires(), "A acquires the lock")
    expect(not b.ask("acquire"), "control: B cannot, for two leases")
    link.is_up.clear()
    expect_two_holders(a, b, 3)
    link.is_up.set()
    a.ask("release")
    b.ask("release")

    link.is_up.clear()
    (waiter := threading.Thread(target=a.ask, args=["acquire"], daemon=True)).start()
    waiter.join(2)
    expect(waiter.is_alive(), "A's next acquire waits for the third server")
    expect(b.acquires(), "B acquires the lock when A's keys have expired")
    link.is_up.set()
    waiter.join()
    expect(a.ask("holds") and b.ask("holds"), "BUG: A's acquire succeeds, and both claim the lock")
