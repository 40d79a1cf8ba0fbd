"""A kazoo client that keeps sending requests never notices a partition, or its lock's loss."""

from lock_users import Link, User, expect_two_holders, zookeeper
from loopback import expect, stack_of

with stack_of("locks/kazoo") as stack:
    link = Link(port := zookeeper(stack))
    command, address = "python adapter.py", f"127.0.0.1:{link.port}"
    b = User(stack, command, LEASE="6", ZOOKEEPER=f"127.0.0.1:{port}")

    idle = User(stack, command, LEASE="6", ZOOKEEPER=address)
    expect(idle.acquires() and idle.ask("holds"), "an idle client acquires the lock")
    link.is_up.clear()
    expect(b.acquires() and not idle.ask("holds"), "control: it is SUSPENDED before B gets it")
    b.ask("release")
    link.is_up.set()

    a = User(stack, command, LEASE="6", ZOOKEEPER=address, POLL="1")
    expect(a.acquires(), "A, which sends a request each second, acquires the lock")
    link.is_up.clear()
    expect_two_holders(a, b, 18)
