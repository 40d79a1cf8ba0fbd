"""redis-py's Lock, which is never renewed and so is exclusive until its timeout."""

# mypy: allow-untyped-calls

import os
import time

from locks import LEASE, Hold, serve
from redis import Redis
from redis.connection import parse_url

# Unlike `from_url`, the constructor makes a client that retries.
redis = Redis(**parse_url(os.environ["REDIS_URL"]))


def acquire() -> Hold | None:
    lock = redis.lock("lock", timeout=LEASE, blocking_timeout=LEASE / 2)
    end = time.monotonic() + LEASE
    return Hold(lambda: time.monotonic() < end, lock.release) if lock.acquire() else None


serve(acquire)
