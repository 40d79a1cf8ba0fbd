"""Kazoo's Lock, with the state listener that its documentation recommends."""

# mypy: allow-untyped-calls

import os
import threading
import time

from kazoo.client import KazooClient
from kazoo.protocol.states import KazooState
from locks import LEASE, Hold, serve

zk = KazooClient(os.environ["ZOOKEEPER"], timeout=LEASE)
in_doubt = threading.Event()
zk.add_listener(lambda state: in_doubt.set() if state != KazooState.CONNECTED else None)
zk.start_async()
# The seconds after which an acquire gives up. By default it waits for ever.
TIMEOUT = float(os.environ["TIMEOUT"]) if "TIMEOUT" in os.environ else None


def acquire() -> Hold | None:
    lock = zk.Lock("/lock")
    in_doubt.clear()
    if not lock.acquire(timeout=TIMEOUT):
        return None
    return Hold(lambda: not in_doubt.is_set(), lock.release, token=int(str(lock.node)[-10:]) + 1)


def poll(seconds: float) -> None:
    """Stands for another part of the application, which uses the same client."""
    while True:
        zk.exists_async("/config")
        time.sleep(seconds)


if "POLL" in os.environ:
    threading.Thread(target=poll, args=[float(os.environ["POLL"])], daemon=True).start()
serve(acquire)
