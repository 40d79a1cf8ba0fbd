"""The workload and the check for any lock.

Usage: workload.py ADAPTER...

Each client runs the command ADAPTER as a child on its own machine, and talks to it over pipes. The
history has the periods in which the library claims the lock, so two of them must never overlap.
`tribunal.toml` configures it with these variables:

LEASE     the seconds after which a lock expires unless it is renewed
PATIENCE  the seconds in which the faults must have ended and the library must have recovered
"""

import contextlib
import fcntl
import json
import os
import random
import select
import subprocess
import sys
import time
from collections.abc import Iterator

LEASE, PATIENCE = float(os.environ["LEASE"]), float(os.environ["PATIENCE"])
# A holder asks this often whether it still has the lock. A library may report a loss this late.
STEP = LEASE / 5


def append(path: str, entry: object) -> None:
    with open(path, "a") as file:
        file.write(json.dumps(entry) + "\n")


def record(process: int, type: str, f: str, **fields: object) -> None:
    append(os.environ["TRIBUNAL_HISTORY"], {"process": process, "type": type, "f": f, **fields})


def require(condition: object, message: str, details: object) -> None:
    """Makes an assertion in the format of Antithesis's SDKs, and exits if it is false."""
    kind = {"assert_type": "always", "display_type": "Always", "hit": True, "must_hit": True}
    entry = {"id": message, "message": message, "condition": bool(condition), "details": details}
    path = os.path.join(os.environ["ANTITHESIS_OUTPUT_DIR"], "sdk.jsonl")
    append(path, {"antithesis_assert": kind | entry})
    if not condition:
        sys.exit()


def ask(request: str) -> dict[str, object]:
    """Returns the adapter's answer, which has a "value" or an "error"."""
    assert adapter.stdin and adapter.stdout
    with contextlib.suppress(BrokenPipeError):
        adapter.stdin.write(f"{request}\n".encode())
    if not select.select([adapter.stdout], [], [], PATIENCE)[0]:
        require(False, "every call of the library returns", request)
    if not (line := adapter.stdout.readline()):
        sys.exit(adapter.wait() or "the adapter has exited")
    return dict(json.loads(line))


def claims(process: int, owner: object) -> bool:
    """Returns whether the library claims the lock, and leaves a release open.

    The answer may be stale when it arrives, so the release begins before the question.
    """
    record(process, "invoke", "release", value=owner)
    time.sleep(STEP)
    return ask("holds").get("value") is True


def use_lock(number: int, steps: int) -> object:
    """Acquires the lock, holds it and releases it. Returns the reason if it gets no lock."""
    owner: dict[str, object] = {"client": number}
    record(0, "invoke", "acquire", value=owner)
    answer = ask("acquire")
    if not (grant := answer.get("value")):
        record(0, "fail", "acquire", error=(error := answer.get("error", "not granted")))
        return error
    if grant is not True:
        owner["fence"] = grant

    if not claims(1, owner):
        record(1, "fail", "release")
        ask("release")
        record(0, "fail", "acquire", error="lost at once")
        return "lost at once"
    record(0, "ok", "acquire", value=owner)

    # A lease may end during the hold, so only the last release that the library confirms counts.
    last = 1
    while steps:
        steps -= 1
        if not claims(1 - last, owner):
            record(1 - last, "fail", "release", error="lost earlier")
            break
        record(last, "fail", "release", error="still held")
        last = 1 - last
    time.sleep(steps * STEP)
    ask("release")
    record(last, "ok", "release", value=owner)
    return None


@contextlib.contextmanager
def phase(name: str) -> Iterator[None]:
    """Waits at its end for the other clients that are in this phase. They all share /tmp."""
    with open(f"/tmp/{name}", "a") as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        yield
        fcntl.flock(file, fcntl.LOCK_UN)
        fcntl.flock(file, fcntl.LOCK_EX)


def main() -> None:
    ask("load")
    # A lock that its user keeps alive by mistake would vanish with that user, so no client exits
    # before each has had the lock once more.
    with phase("alive"):
        with phase("plan"):
            for line in open(os.environ["TRIBUNAL_PLAN"]):
                number, seed = map(int, line.split())
                use_lock(number, random.Random(seed).choice([0, 0, 1, 3, 6, 8, 15]))

        start, number = time.monotonic(), 1000 + int(os.environ["TRIBUNAL_CLIENT"])
        while (error := use_lock(number, 0)) and (waited := time.monotonic() - start) < PATIENCE:
            time.sleep(STEP + waited / 2)
        require(not error, "the lock can be acquired again", error)


pipe = subprocess.PIPE
adapter = subprocess.Popen(sys.argv[1:], bufsize=0, stdin=pipe, stdout=pipe)
try:
    main()
finally:
    adapter.kill()
