"""Books seats with one-time form tokens, and gives out vouchers in the background.

With BUG, a booking reads the count and writes it in separate steps.
"""

import os

from web import Reply, number, redis, serve, spawn

CLAIM = "return redis.call('LPOP', 'vouchers') and redis.call('INCR', 'claimed')"


def form() -> Reply:
    token = os.urandom(8).hex()
    redis("SADD", "tokens", token)
    return 200, token


def book(token: str) -> Reply:
    if redis("SREM", "tokens", token) == "0":
        return 403, {}

    if os.environ.get("BUG") == "yes":
        redis("SET", "booked", number("booked") + 1)
    else:
        redis("INCR", "booked")
    return 201, {}


def restock() -> Reply:
    redis("RPUSH", "vouchers", "drink")
    return 200, {}


def claim() -> Reply:
    spawn(redis, "EVAL", CLAIM, 0)
    return 202, {}


def counts() -> Reply:
    left = redis("LLEN", "vouchers")
    return 200, {"booked": number("booked"), "claimed": number("claimed"), "left": left}


serve(form, book, restock, claim, counts)
