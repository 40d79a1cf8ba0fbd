"""python-redis-lock with automatic renewal. One Lock serves for all of a process's holds."""

# mypy: allow-untyped-calls

import os

from locks import LEASE, Hold, serve
from redis import Redis
from redis.connection import parse_url
from redis_lock import Lock

# Unlike `from_url`, the constructor makes a client that retries.
redis = Redis(**parse_url(os.environ["REDIS_URL"]))


def new_lock() -> Lock:
    return Lock(redis, "lock", expire=LEASE, auto_renewal=True)


shared = new_lock()


def acquire() -> Hold | None:
    lock = new_lock() if "NEW_LOCKS" in os.environ else shared
    if not lock.acquire(timeout=LEASE):
        return None
    # The library reports no loss, so only Redis knows whether the lock has survived an outage.
    return Hold(lambda: lock.get_owner_id() == lock.id, lock.release)


serve(acquire)
