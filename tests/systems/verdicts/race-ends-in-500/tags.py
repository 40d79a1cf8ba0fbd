"""Gets or creates a tag, and does not handle a conflict."""

from web import Reply, redis, serve


def tag() -> Reply:
    if redis("SISMEMBER", "tags", "news") == "0" and redis("SADD", "tags", "news") == "0":
        raise ValueError("UNIQUE constraint failed")
    return 200, {"name": "news"}


def tags() -> Reply:
    return 200, [{"name": name} for name in redis("SMEMBERS", "tags").split()]


serve(tag, tags)
