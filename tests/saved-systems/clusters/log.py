"""A log that db-1 copies to db-2. It answers `add N` and `read`, and both go to db-1.

After `$SNAPSHOT_EVERY` entries, a member moves its log into a snapshot. `$BUG` names a planted bug.
"""

import os
from threading import Lock

from member import BUG, INDEX, ask, load, save, serve

SNAPSHOT_EVERY = int(os.environ.get("SNAPSHOT_EVERY", 5000))

lock = Lock()


def entries(path: str) -> list[str]:
    return (load(path) or "").split()


def claim(index: int, number: str) -> None:
    fields = f'"name": "applied entry", "key": {index}, "value": {number}'
    with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "a") as claims:
        claims.write(f'{{"tribunal_agree": {{{fields}}}}}\n')


def append(number: str) -> None:
    log = [*entries("log"), number]
    if len(log) >= SNAPSHOT_EVERY:
        # Bug: the snapshot lacks the newest entry.
        save("snapshot", " ".join(entries("snapshot") + log[:-1]))
        log = []
    save("log", " ".join(log))

    if BUG == "skips a copy":
        claim(len(log), number)


def answer(verb: str, number: str = "") -> str:
    if INDEX == 2 and verb != "copy":
        return ask(1, f"{verb} {number}")

    with lock:
        if verb == "read":
            return " ".join(entries("snapshot") + entries("log"))
        append(number)
        if verb == "add":
            # Bug: an entry that db-2 misses is never sent again, so the next one takes its index.
            ask(2, f"copy {number}")
        return "ok"


serve(answer)
