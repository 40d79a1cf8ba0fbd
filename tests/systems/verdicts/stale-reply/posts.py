"""A post. Each reply can miss or include the other request's change, which is harmless.

With `racy`, `like` also loses concurrent updates. With `poison`, a stale reply of `like` also
leaves a key that the `worker` cannot survive.
"""

import sys
import time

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

    started = time.monotonic()
    archived = bool(number("archived"))
    if "poison" in sys.argv and archived and time.monotonic() - started > 0.3:
        redis("SET", "poison", 1)
    return 200, {"archived": archived}


def post() -> Reply:
    return 200, {"likes": number("likes"), "archived": bool(number("archived"))}


while "worker" in sys.argv:
    time.sleep(2)
    if number("poison"):
        sys.exit(1)

serve(archive, like, post)
