"""A saga that takes money at `bank`, and refunds it if that fails or the item cannot be sent."""

import os
import sys
import time

from web import Reply, post, serve, spawn

statuses: dict[str, str] = {}
charges: dict[str, int] = {}


def charge(key: str) -> Reply:
    return (200 if charges.setdefault(key, 10) else 409), {}


def refund(key: str) -> Reply:
    charges[key] = 0
    return 200, {}


def total() -> Reply:
    return 200, {"money": sum(charges.values())}


def run(key: str, item: str) -> None:
    if post("bank", f"/charge/{key}") == 200 and item == "lamp":
        statuses[key] = "done"
        return

    while post("bank", f"/refund/{key}") is None and "undoes-once" not in sys.argv:
        time.sleep(0.5)
    statuses[key] = "canceled"


def buy(item: str) -> Reply:
    """Answers once the saga has ended."""
    key = os.urandom(8).hex()
    run(key, item)
    return (200 if statuses[key] == "done" else 409), {}


def submit(status: str) -> Reply:
    """Answers at once, with this status."""
    spawn(run, os.urandom(8).hex(), "lamp")
    return int(status), {}


def orders() -> Reply:
    return 200, [{"status": status} for status in statuses.values()]


serve(charge, refund, total, buy, submit, orders)
