"""A list in one file. `add N` rewrites it without a lock, so it can overwrite another addition."""

import time

from member import load, save, serve


def answer(verb: str, number: str = "") -> str:
    numbers = (load("numbers") or "").split()
    if verb == "read":
        return f"[{','.join(numbers)}]"

    time.sleep(0.2)
    save("numbers", " ".join([*numbers, number]))
    return f"stored {number}"


serve(answer)
