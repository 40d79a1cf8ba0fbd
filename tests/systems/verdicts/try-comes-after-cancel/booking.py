"""Try, Confirm, Cancel. The machine `web` coordinates, and `wallet` holds the money."""

import os
import sys
import time

from web import Reply, post, serve, spawn

records: dict[str, str] = {}


def hold(key: str) -> Reply:
    return (200 if records.setdefault(key, "held") == "held" else 409), {}


def confirm(key: str) -> Reply:
    records[key] = "spent"
    return 200, {}


def cancel(key: str) -> Reply:
    if key in records or "fixed" in sys.argv:
        records[key] = "released"
    return 200, {}


def totals() -> Reply:
    statuses = list(records.values())
    return 200, {"held": statuses.count("held"), "spent": statuses.count("spent")}


def insist(path: str) -> None:
    while post("wallet", path) is None:
        time.sleep(0.5)


def book() -> Reply:
    key = os.urandom(8).hex()
    if post("wallet", f"/hold/{key}") == 200:
        spawn(insist, f"/confirm/{key}")
        return 200, {"status": "confirmed"}

    spawn(insist, f"/cancel/{key}")
    return 409, {"status": "canceled"}


serve(hold, confirm, cancel, totals, book)
