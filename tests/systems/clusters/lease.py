"""A register on a primary, db-1, and a backup, db-2, which takes over after five silent seconds.

The primary steps down when the backup refuses it, or misses three heartbeats. The bug is that it
reads alone until then: a pause makes it miss none.
"""

import os
import time
from threading import Lock, Thread

from member import BUG, INDEX, ask, load, save, serve

lock = Lock()
misses = 0
last_heard = time.monotonic()


def apply(verb: str, value: str) -> str:
    if verb == "write":
        save("value", value)
    return load("value") or "" if verb == "read" else "ok"


def answer_as_primary(verb: str, value: str) -> str:
    global misses
    if verb == "read" and BUG == "counts heartbeats" and misses < 3:
        return apply(verb, value)

    try:
        reply = ask(2, f"backup-{verb} {value}")
    except OSError:
        misses = 3
        raise
    apply(verb, value)
    return reply


def answer(verb: str, value: str = "") -> str:
    global last_heard
    with lock:
        if INDEX == 1:
            return answer_as_primary(verb, value)
        if verb.startswith("backup-") == os.path.exists("promoted"):
            raise OSError("not the primary")
        last_heard = time.monotonic()
        return apply(verb.removeprefix("backup-"), value)


def send_heartbeats() -> None:
    global misses
    while True:
        time.sleep(0.5)
        try:
            ask(2, "backup-ping")
        except OSError:
            misses += 1


def watch_primary() -> None:
    while time.monotonic() - last_heard < 5:
        time.sleep(1)
    with lock:
        save("promoted", "")


Thread(target=send_heartbeats if INDEX == 1 else watch_primary).start()
serve(answer)
