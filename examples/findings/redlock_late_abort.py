"""Redlock's `using` does not abort its signal when the lock expires during an extension."""

from lock_users import Link, User, expect_two_holders
from loopback import expect, stack_of, wait_for


def reproduce(library: str) -> None:
    with stack_of(library) as stack:
        ports = [stack.redis()[1] for _ in range(3)]
        links = [Link(port) for port in ports]
        a, b = (
            User(stack, "node adapter.mjs", LEASE="4", REDIS_URLS=urls)
            for urls in (
                " ".join(f"redis://127.0.0.1:{it}" for it in route)
                for route in ([link.port for link in links], ports)
            )
        )
        expect(a.acquires(), f"{library}: A acquires the lock")
        expect(not b.acquires(6), "control: B cannot, for more than a lease")
        for link in links:
            link.is_up.clear()
        expect_two_holders(a, b, 8)
        for link in links:
            link.is_up.set()
        is_aborted = wait_for(lambda: not a.ask("holds"))
        expect(is_aborted, "A's signal is aborted only after the partition")


reproduce("locks/redlock")
reproduce("locks/sesamecare-redlock")
