"""A worker that charges orders. Each order arrives twice, as from a queue that redelivers."""

import os
import sys
import time

import psycopg
from antithesis.assertions import always, sometimes
from database import connect


def count_charges(db: psycopg.Connection, key: str) -> int:
    return db.execute("SELECT 1 FROM charges WHERE key = %s", [key]).rowcount


def charge(db: psycopg.Connection, key: str) -> bool:
    """Returns whether the order was new."""
    with db.transaction():
        if "--atomic" in sys.argv:
            claim = "INSERT INTO idempotency_keys VALUES (%s) ON CONFLICT DO NOTHING"
            is_new = db.execute(claim, [key]).rowcount == 1
        else:
            # The bug: two workers can both find nothing.
            is_new = count_charges(db, key) == 0
        if is_new:
            db.execute("INSERT INTO charges VALUES (%s)", [key])
    return is_new


def handle(key: str) -> None:
    with connect() as db:
        sometimes(not charge(db, key), "a duplicate is recognized", {})
        count = count_charges(db, key)
        always(count == 1, "an order is charged once", {"key": key, "charges": count})


for line in open(os.environ["TRIBUNAL_PLAN"]):
    order = int(line.split()[0]) // 2
    while True:
        try:
            handle(f"order-{order}")
            break
        except psycopg.OperationalError:
            time.sleep(0.5)
