"""Replays its journal four minutes after a restart, and wrongly charges a fee for that."""

import os
import time

from web import Reply, serve, spawn

account = {"paid": 0, "fees": 0}
journal = os.open("journal", os.O_WRONLY | os.O_CREAT | os.O_APPEND)


def replay(payments: int) -> None:
    time.sleep(240)
    account["paid"] += payments
    account["fees"] += payments


def pay() -> Reply:
    os.write(journal, b".")
    account["paid"] += 1
    return 200, {}


def show() -> Reply:
    return 200, account


spawn(replay, os.fstat(journal).st_size)
serve(pay, show)
