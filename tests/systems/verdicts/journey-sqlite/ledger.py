"""A ledger in SQLite, with the settings of its first two arguments."""

import os
import sqlite3
import sys
from contextlib import closing

from web import Reply, serve

JOURNAL, SYNC = sys.argv[1:3]
IS_ATOMIC = os.environ.get("BUG") == "no"


def connect() -> "closing[sqlite3.Connection]":
    database = sqlite3.connect("data.db", isolation_level=None, timeout=30)
    database.execute(f"PRAGMA journal_mode = {JOURNAL}")
    database.execute(f"PRAGMA synchronous = {SYNC}")
    return closing(database)


def book() -> Reply:
    with connect() as database:
        if IS_ATOMIC:
            database.execute("BEGIN IMMEDIATE")
        [(credit,)] = database.execute("SELECT credit FROM totals").fetchall()
        database.execute("UPDATE totals SET credit = ?", (credit + 1,))
        database.execute("UPDATE totals SET debit = debit + 1")
        if IS_ATOMIC:
            database.execute("COMMIT")
    return 200, "booked"


def totals() -> Reply:
    with connect() as database:
        [(credit, debit)] = database.execute("SELECT credit, debit FROM totals").fetchall()
    return 200, {"credit": credit, "debit": debit}


with connect() as first:
    first.execute("CREATE TABLE IF NOT EXISTS totals AS SELECT 0 AS credit, 0 AS debit")
serve(book, totals)
