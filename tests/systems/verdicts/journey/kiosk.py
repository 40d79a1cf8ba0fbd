"""A shop with carts, orders and refunds. Each write is one script in Redis, unless BUG names it.

- `checkout` reads the cart and empties it in separate steps, so two checkouts make two orders.
- `refund` checks first, so two refunds both succeed. They leave the same state as one.
- `refusal` has the same check, and then refuses the second refund after paying it.
"""

import os

from web import Reply, redis, serve

BUG = os.environ.get("BUG")
ORDER = """local count = redis.call('HGET', 'carts', ARGV[1])
return count and redis.call('HDEL', 'carts', ARGV[1]) and redis.call('RPUSH', 'orders', count)"""
ADD = """return redis.call('HEXISTS', 'carts', ARGV[1]) == 1
and redis.call('HINCRBY', 'carts', ARGV[1], 1)"""


def carts() -> Reply:
    name = os.urandom(8).hex()
    redis("HSET", "carts", name, 0)
    return 201, name


def cart(name: str) -> Reply:
    count = redis("HGET", "carts", name)
    return (200, {"items": int(count)}) if count else (404, {"error": "no such cart"})


def add(name: str) -> Reply:
    return (200, {}) if redis("EVAL", ADD, 0, name) else (404, {"error": "no such cart"})


def checkout(name: str) -> Reply:
    if BUG == "checkout":
        count = redis("HGET", "carts", name)
        is_ordered = count and redis("RPUSH", "orders", count) and redis("HDEL", "carts", name)
    else:
        is_ordered = redis("EVAL", ORDER, 0, name)
    return (201, {}) if is_ordered else (404, {"error": "no such cart"})


def refund() -> Reply:
    if redis("LLEN", "orders") == "0" or redis("GET", "refunded"):
        return 409, {"error": "nothing to refund"}

    if BUG == "refusal":
        is_first = redis("INCR", "refunded") == "1"
    else:
        is_first = redis("SETNX", "refunded", 1) == "1" or BUG == "refund"
    return (200, {"paid": 5}) if is_first else (409, {"error": "nothing to refund"})


def orders() -> Reply:
    rows = [{"items": int(count)} for count in redis("LRANGE", "orders", 0, -1).split()]
    return 200, {"orders": rows, "refunded": redis("GET", "refunded")}


serve(carts, cart, add, checkout, refund, orders)
