"""Registers a hook, and then subscribes it. A fault in between leaves it without a subscription.

With `racy`, a later change has also made the name's check a separate step.
With `color`, a later change has only added a field.
"""

import sys

from web import Reply, redis, serve

ADD = "return redis.call('LLEN', 'hooks') == 0 and redis.call('RPUSH', 'hooks', ARGV[1])"


def register(name: str) -> Reply:
    if "racy" in sys.argv:
        is_new = redis("LLEN", "hooks") == "0" and redis("RPUSH", "hooks", name)
    else:
        is_new = redis("EVAL", ADD, 0, name)
    if not is_new:
        return 409, {"error": "it exists"}

    redis("RPUSH", "subscriptions", name)
    return 201, {"name": name}


def rows(table: str) -> Reply:
    extra = {"color": "gray"} if "color" in sys.argv else {}
    return 200, {table: [{"name": name, **extra} for name in redis("LRANGE", table, 0, -1).split()]}


serve(register, rows)
