"""Numbers that db-1 keeps, and that every server passes on. It answers `add N`, `write N`, `read`.

`$STYLE` chooses how it words its replies, and `$BUG` names the planted bug.
"""

import os
import time
from threading import Lock

from member import BUG, INDEX, ask, load, save, serve

STYLE = os.environ.get("STYLE")
# Tribunal's samples have higher values than a case's updates.
FIRST_SAMPLE = 100_000

lock = Lock()
first_seen: dict[str, float] = {}


def apply(verb: str, value: str) -> str:
    with lock:
        old = load("numbers") or ""
        if verb == "read":
            return old
        save("numbers", f"{old} {value}" if verb == "add" else value)
        return "updated" if old else "created"


def pass_on(verb: str, value: str = "") -> str:
    return apply(verb, value) if INDEX == 1 else ask(1, f"own-{verb} {value}")


def is_visible(number: str) -> bool:
    if INDEX == 1 or int(number) >= FIRST_SAMPLE:
        return True
    if STYLE == "lags":
        return time.monotonic() - first_seen.setdefault(number, time.monotonic()) > 30
    return BUG != "skips entries"


def read() -> str:
    numbers = " ".join(filter(is_visible, pass_on("read").split()))
    return numbers or ("missing" if STYLE == "says missing" else "")


def update(verb: str, value: str) -> str:
    if STYLE == "is moody" and int(value) < FIRST_SAMPLE and int(value) % 3:
        return "maybe later"

    try:
        result = pass_on(verb, value)
    except OSError:
        if STYLE == "has codes":
            return "code 1"
        if BUG != "acknowledges alone":
            raise
        result = ""

    replies = {
        "has codes": "code 0",
        "has terms": f"term {1 if int(value) >= FIRST_SAMPLE else 2}",
        "says created": result,
        "says forwarded": "stored" if INDEX == 1 else "forwarded",
    }
    return replies.get(STYLE or "", "ok")


def answer(verb: str, value: str = "") -> str:
    if verb.startswith("own-"):
        return apply(verb.removeprefix("own-"), value)
    return read() if verb == "read" else update(verb, value)


if BUG == "forgets":
    save("numbers", "")
serve(answer)
