"""A post. Each reply can miss or include the other request's change, which is harmless.

With `racy`, `like` also loses concurrent updates.
"""

import sys

from web import Reply, number, redis, serve


def archive() -> Reply:
    likes = number("likes")
    redis("SET", "archived", 1)
    return 200, {"likes": likes}


def like() -> Reply:
    if "racy" in sys.argv:
        redis("SET", "likes", number("likes") + 1)
    else:
        redis("INCR", "likes")
    return 200, {"archived": bool(number("archived"))}


def post() -> Reply:
    return 200, {"likes": number("likes"), "archived": bool(number("archived"))}


serve(archive, like, post)
