"""A worker that numbers invoices under a Redis lock. Its history must have no number twice."""

import contextlib
import json
import os
import sys

import psycopg
import redis
from database import connect

cache = redis.Redis("redis", socket_timeout=5)


def next_number(db: psycopg.Connection) -> int | None:
    # The bug: the lock can expire between these two statements.
    [(last,)] = db.execute("SELECT last FROM invoices").fetchall()
    db.execute("UPDATE invoices SET last = %s", [last + 1])
    return int(last) + 1


def next_number_fenced(db: psycopg.Connection) -> int | None:
    """Returns None if a later holder of the lock has reached the database first."""
    token = cache.incr("token")
    claim = "UPDATE invoices SET token = %s WHERE token < %s RETURNING last + 1"
    row = db.execute(claim, [token, token]).fetchone()
    write = "UPDATE invoices SET last = %s WHERE token = %s"
    return int(row[0]) if row and db.execute(write, [row[0], token]).rowcount else None


def number_invoice() -> int | None:
    with connect() as db:
        lock = cache.lock("invoices", timeout=0.3, sleep=0.02)
        if not lock.acquire(blocking_timeout=3):
            return None
        try:
            return next_number_fenced(db) if "--fenced" in sys.argv else next_number(db)
        finally:
            with contextlib.suppress(redis.RedisError):
                lock.release()


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps({"f": "generate", **entry}) + "\n")


for _ in open(os.environ["TRIBUNAL_PLAN"]):
    record(type="invoke")
    try:
        number = number_invoice()
        record(type="ok" if number else "fail", value=number)
    except (psycopg.OperationalError, redis.RedisError) as error:
        record(type="info", error=str(error))
