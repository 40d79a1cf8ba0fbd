"""Moves stock in a transaction, and silently replaces a connection that broke while idle."""

import select
import time

from web import Redis, Reply, number, serve


def move() -> Reply:
    db = Redis()

    def execute(*words: str) -> None:
        nonlocal db
        if select.select([db.socket], [], [], 0)[0]:
            db = Redis()
        db.call(*words)

    execute("MULTI")
    execute("DECR", "shelf")
    time.sleep(0.1)  # stands for a call to another service
    execute("INCR", "van")
    execute("EXEC")
    return 200, True


def stock() -> Reply:
    return 200, {"shelf": number("shelf"), "van": number("van")}


serve(move, stock)
