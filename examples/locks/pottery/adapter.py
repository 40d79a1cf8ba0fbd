"""Pottery's Redlock, which is exclusive for as long as `locked` has said."""

import logging
import os
import time

from locks import LEASE, Hold, serve
from pottery import Redlock
from redis import Redis

# It logs a traceback for each error of each server.
logging.disable()
masters = [Redis.from_url(url) for url in os.environ["REDIS_URLS"].split()]
lock = Redlock(key="lock", masters=masters, auto_release_time=LEASE)


def acquire() -> Hold | None:
    if not lock.acquire(timeout=LEASE):
        return None
    end = time.monotonic() + lock.locked()
    return Hold(lambda: time.monotonic() < end, lock.release)


serve(acquire)
