"""Appends to an event stream, and means to retry after a conflict."""

import sys

from web import Reply, redis, serve

CONFLICT = 409 if "fixed" in sys.argv else 412


def append(version: int) -> int:
    return 200 if redis("SADD", "events", version) == "1" else 409


def deposit() -> Reply:
    while True:
        status = append(int(redis("SCARD", "events")))
        if status != CONFLICT:
            return (200, {}) if status == 200 else (500, {"unexpected": status})


def stream() -> Reply:
    return 200, {"version": int(redis("SCARD", "events"))}


serve(deposit, stream)
