"""A register on a primary, db-1, and a backup, db-2. It answers `write N` and `read`.

The primary passes each request to the backup. If the primary is silent for 20 seconds, the
backup takes over for good, and refuses those requests. `$BUG` names the planted bug.
"""

import os
import time
from threading import Lock, Thread

from member import BUG, INDEX, ask, load, save, serve

TIMER = 20

lock = Lock()


def apply(verb: str, value: str) -> str:
    if verb == "read":
        return load("value") or ""
    save("value", value)
    return "ok"


def answer_as_primary(verb: str, value: str) -> str:
    if verb == "read" and BUG == "reads alone":
        return apply(verb, value)
    try:
        reply = ask(2, f"backup-{verb} {value}")
    except OSError:
        if verb == "read" or BUG != "writes alone":
            raise
        reply = "ok"
    apply(verb, value)
    return reply


def answer(verb: str, value: str = "") -> str:
    if verb == "ping":
        return "ok"
    with lock:
        if INDEX == 1:
            return answer_as_primary(verb, value)
        if verb.startswith("backup-") == os.path.exists("promoted"):
            raise OSError("not the primary")
        return apply(verb.removeprefix("backup-"), value)


def watch_primary() -> None:
    last_heard = time.monotonic()
    while not os.path.exists("promoted"):
        time.sleep(TIMER / 4)
        try:
            ask(1, "ping")
            last_heard = time.monotonic()
        except OSError:
            if time.monotonic() - last_heard >= TIMER:
                with lock:
                    save("promoted", "")
                print("db-2 is elected", flush=True)


if INDEX == 2:
    Thread(target=watch_primary).start()
serve(answer)
