"""A course in Redis. Each flaw needs another kind of case from a journey's first pass."""

import os

from web import Reply, number, redis, serve

FLAW = os.environ["FLAW"]
cache: dict[str, int] = {}
current = {"name": ""}


def enroll(name: str) -> Reply:
    if FLAW == "last-seat":
        if number("seats"):
            return 409, "full"
        redis("SET", "seats", 1)
    elif redis("SETNX", "seats", 1) == "0":
        return 409, "full"

    redis("SADD", "students", name)
    return 200, "enrolled"


def greet(name: str) -> Reply:
    current["name"] = name
    redis("PING")
    redis("SADD", "students", current["name"] if FLAW == "shared" else name)
    return 200, "greeted"


def students() -> Reply:
    return 200, redis("SMEMBERS", "students").split()


def reprice() -> Reply:
    if FLAW == "early-clear":
        cache.clear()
    redis("SET", "price", 12)
    if FLAW != "early-clear":
        cache.clear()
    return 200, "saved"


def price() -> Reply:
    if FLAW == "none":
        return 200, {"price": number("price")}
    if "price" not in cache:
        cache["price"] = number("price")
    return 200, {"price": cache.get("price", 12)}


def link() -> Reply:
    return 302, f"/offers/{price()[1]}".replace(" ", "")


def stored() -> Reply:
    return 200, {"price": number("price")}


serve(enroll, greet, students, reprice, price, link, stored)
