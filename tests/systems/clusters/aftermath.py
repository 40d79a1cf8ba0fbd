"""A set that db-1 keeps, and that the other servers copy once a second.

Each `$BUG` is damage that a restart leaves behind.
"""

import os
import time
from threading import Lock, Thread

from member import BUG, INDEX, ask, load, save, serve

# The seconds between two copies.
PERIOD = float(os.environ.get("PERIOD", "1"))

lock = Lock()
is_restart = load("started") is not None
save("started", "")
damage = BUG if is_restart else None
copy: list[str] = []
last_read = 0.0
compacted = ""


def pull() -> None:
    global copy
    copy = ask(1, "read").split()


def follow() -> None:
    while damage not in ("waits for an update", "stops following"):
        time.sleep(PERIOD if is_restart else 0.5)
        try:
            pull()
        except OSError:
            pass


def read() -> str:
    global last_read
    idle = time.monotonic() - last_read
    last_read = time.monotonic()
    if damage == "prints garbage":
        return "undefined"
    if damage == "stops following" and idle > 5:
        return "waking up"
    return (load("numbers") or "") if INDEX == 1 else " ".join(copy)


def add(number: str) -> str:
    global damage
    if INDEX == 1:
        with lock:
            save("numbers", f"{load('numbers') or ''} {number}")
    elif damage == "refuses updates":
        return "read-only"
    else:
        ask(1, f"add {number}")

    if damage in ("prints garbage", "waits for an update"):
        damage = None
        if INDEX != 1:
            Thread(target=follow).start()
    return "ok"


def compact() -> str:
    global compacted
    numbers = read()
    if numbers == compacted:
        return "nothing to compact"
    compacted = numbers
    return "ok"


def answer(verb: str, argument: str = "") -> str:
    if verb == "add":
        return add(argument)
    if verb == "read":
        return read()
    if verb == "compact" and damage != "breaks compact":
        return compact()
    return "broken" if damage == f"breaks {verb}" else "ok"


if INDEX != 1:
    Thread(target=follow).start()
serve(answer)
