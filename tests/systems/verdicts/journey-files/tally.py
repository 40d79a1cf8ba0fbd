"""A counter in a plain file, which is rewritten in place or replaced under a lock."""

import os
import threading
from contextlib import nullcontext
from pathlib import Path

from web import Reply, serve

HAS_BUG = os.environ["BUG"] == "yes"
COUNT = Path("count")
lock = nullcontext() if HAS_BUG else threading.Lock()


def add() -> Reply:
    with lock:
        count = int(COUNT.read_text() or 0)
        with open(COUNT if HAS_BUG else "count.new", "w") as file:
            print(count + 1, end="", file=file, flush=True)
            os.fsync(file.fileno())
        if not HAS_BUG:
            os.replace("count.new", COUNT)
    return 200, "added"


def show() -> Reply:
    return 200, {"count": COUNT.read_text()}


if not COUNT.exists():
    COUNT.write_text("10")
serve(add, show)
