"""Gives a prize away, and retries a command that may have taken effect."""

from web import Reply, redis, serve


def claim() -> Reply:
    try:
        added = redis("SETNX", "prize", "taken")
    except OSError:
        added = redis("SETNX", "prize", "taken")
    return 200, {"won": added == "1"}


serve(claim, has_length=False)
