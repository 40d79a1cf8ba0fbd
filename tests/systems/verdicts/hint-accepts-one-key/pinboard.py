"""Adds cards. Two may get one position, and with `loses` also lose a tag."""

import os
import sys
import time

from web import Reply, serve

cards: list[dict[str, int]] = []
totals = {"tags": 0}


def add() -> Reply:
    position, tags = len(cards), totals["tags"]
    with open("log", "a") as log:
        log.write("add\n")
        log.flush()
        os.fsync(log.fileno())
    time.sleep(0.01)

    cards.append({"position": position})
    totals["tags"] = (tags if "loses" in sys.argv else totals["tags"]) + 1
    return 200, "added"


def board() -> Reply:
    return 200, {"cards": cards, **totals}


serve(add, board)
