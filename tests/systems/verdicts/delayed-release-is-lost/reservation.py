"""Reserves a seat for a minute. The fixed version restores its timer after a restart."""

import os
import sys
import time

from web import Reply, serve, spawn

HOLD_SECONDS = 60


def release_when_due() -> None:
    time.sleep(max(0, os.path.getmtime("reserved") + HOLD_SECONDS - time.time()))
    os.remove("reserved")


def reserve() -> Reply:
    try:
        open("reserved", "x").close()
    except FileExistsError:
        return 200, {"reserved": True}

    spawn(release_when_due)
    return 200, {"reserved": True}


def seat() -> Reply:
    return 200, {"reserved": os.path.exists("reserved")}


if "fixed" in sys.argv and os.path.exists("reserved"):
    spawn(release_when_due)
serve(reserve, seat)
