"""Two concurrent copies of `mute` both add a line to the audit log. `like` is correct."""

from web import Reply, number, redis, serve

MUTE = "redis.call('SET', 'muted', 1) redis.call('RPUSH', 'audit', 'muted')"


def mute() -> Reply:
    if not redis("GET", "muted"):
        redis("EVAL", MUTE, 0)
    return 200, True


def like() -> Reply:
    redis("INCR", "likes")
    return 200, True


def topic() -> Reply:
    return 200, {"likes": number("likes"), "audit": redis("LRANGE", "audit", 0, -1).split()}


serve(mute, like, topic)
