"""An etcd3 leader that is cut off gets its `error` only after two TTLs, and etcd waits for one."""

from lock_users import Link, User, etcd, expect_two_holders
from loopback import expect, stack_of, wait_for

with stack_of("locks/etcd3") as stack:
    link = Link(port := etcd(stack)[1])
    a, b = (
        User(stack, "node election.mjs", LEASE="10", ETCD=f"127.0.0.1:{it}")
        for it in (link.port, port)
    )
    expect(a.acquires(), "A is elected")
    link.is_up.clear()
    expect_two_holders(a, b, 6)
    expect(wait_for(lambda: not a.ask("holds")), "A gets its error later")
