"""Two threads append to one file, by reading and rewriting it."""

import sys
import threading
from pathlib import Path

COUNT = Path("/tmp/count")


def add() -> None:
    COUNT.write_text(COUNT.read_text() + "x")


COUNT.write_text("")
threads = [threading.Thread(target=add) for _ in range(2)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
if COUNT.read_text() != "xx":
    sys.exit("an update was lost")
