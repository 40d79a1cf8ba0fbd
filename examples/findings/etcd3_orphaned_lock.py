"""If etcd3's `Lock.acquire` throws after its write, it renews the lock that nobody holds."""

import time

from lock_users import User, etcd
from loopback import Proxy, Stack, expect, stack_of

LEASE = 10


def is_free_after_outage(stack: Stack, **env: str) -> bool:
    proxy = Proxy(port := etcd(stack)[1])
    a, b = (
        User(stack, "node adapter.mjs", LEASE=str(LEASE), ETCD=f"127.0.0.1:{it}", **env)
        for it in (proxy.port, port)
    )
    outage_end = 0.0

    def lose_reply(chunk: bytes, to_server: bool) -> bool:
        """Lets the first request with the lock's key through, and then breaks all connections."""
        nonlocal outage_end
        if to_server and b"\x04lock" in chunk and not outage_end:
            outage_end = time.monotonic() + 2
            return True
        if not to_server and outage_end:
            time.sleep(0.5 * (time.monotonic() < outage_end - 1.5))
        return time.monotonic() > outage_end

    proxy.filter = lose_reply
    expect(not a.ask("acquire"), f"A's acquire throws in an outage of 2 s: {a.error[:50]}")
    return b.acquires(3 * LEASE)


with stack_of("locks/etcd3") as stack:
    expect(not is_free_after_outage(stack), "BUG: B cannot acquire the lock for three leases")
with stack_of("locks/etcd3") as stack:
    is_free = is_free_after_outage(stack, RELEASE_AFTER_ERROR="1")
    expect(is_free, "control: it can if A calls `release` after the error")
