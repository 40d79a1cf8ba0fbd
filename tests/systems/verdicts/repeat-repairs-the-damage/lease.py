"""Counts payments. With `leaks`, a crash during one leaves its lock behind.

The shop closes after two minutes, so a repeat that follows the late reading is always refused.
"""

import os
import sys
import time

from web import Reply, serve

OPEN_SECONDS = 120


def pay() -> Reply:
    if time.time() > os.path.getmtime("opened") + OPEN_SECONDS:
        return 403, "closed"
    if "leaks" in sys.argv and os.path.exists("lock"):
        return 409, "busy"

    with open("lock", "w") as lock:
        print("held", file=lock, flush=True)
        os.fsync(lock.fileno())
    with open("payments", "a") as payments:
        payments.write("paid\n")
    try:
        os.remove("lock")
    except FileNotFoundError:
        pass
    return 200, "paid"


def count() -> Reply:
    with open("payments") as payments:
        return 200, {"payments": len(payments.readlines())}


if not os.path.exists("opened"):
    open("payments", "a").close()
    open("opened", "w").close()
serve(pay, count)
