"""Checks that a seat is free, and books it in a second step."""

from web import Reply, redis, serve


def book(guest: str) -> Reply:
    if redis("GET", "seat"):
        return 303, "/sold-out"
    redis("SET", "seat", guest)
    return 303, "/confirmed"


def seat() -> Reply:
    return 200, {"guest": redis("GET", "seat")}


serve(book, seat)
