"""Kazoo leaves its node behind if a connection breaks while an acquire gives up."""

import threading

from lock_users import User, zookeeper
from loopback import Proxy, expect, stack_of

DELETE = (2).to_bytes(4, "big")

with stack_of("locks/kazoo") as stack:
    proxy = Proxy(port := zookeeper(stack))
    a, b = (
        User(stack, "python adapter.py", LEASE="6", TIMEOUT="1", ZOOKEEPER=f"127.0.0.1:{it}")
        for it in (proxy.port, port)
    )
    expect(b.acquires() and not a.ask("acquire"), "B has the lock, and A's acquire times out")
    b.ask("release")
    expect(b.acquires(), "control: B can acquire it again")

    is_lost = threading.Event()

    def lose_one_delete(chunk: bytes, to_server: bool) -> bool:
        if to_server and chunk[8:12] == DELETE and not is_lost.is_set():
            is_lost.set()
            return False
        return True

    proxy.filter = lose_one_delete
    expect(not a.ask("acquire") and is_lost.is_set(), "A times out again, and its delete is lost")
    b.ask("release")
    expect(not b.acquires(18), "BUG: B cannot acquire the lock for three session timeouts")
    a.process.kill()
    expect(b.acquires(), "it can once A has exited")
