"""A shop in which paying needs a session."""

from web import Reply, number, redis, serve


def add() -> Reply:
    redis("INCR", "items")
    return 302, "/shop"


def pay(session: str) -> Reply:
    if redis("SISMEMBER", "sessions", session) == "0":
        return 302, "/login"
    redis("SET", "paid", number("paid") + 10)
    return 302, "/shop"


def shop() -> Reply:
    return 200, {"items": number("items"), "paid": number("paid")}


serve(add, pay, shop)
