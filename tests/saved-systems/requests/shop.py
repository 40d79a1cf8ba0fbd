"""A shop whose handlers are correct one at a time and without faults."""

import os
import time

from kit import Reply, db, serve


def deposit(amount: str) -> Reply:
    # Bug: a concurrent deposit between the read and the write is lost.
    balance = db("get", "balance", 0)
    db("set", "balance", balance + int(amount))
    return 200, {"deposited": int(amount)}


def leased_deposit(amount: str) -> Reply:
    # Bug: nothing stops a write that arrives after its lease has expired.
    if not db("lock", "account", 1):
        return 503, {"error": "the account is busy"}

    reply = deposit(amount)
    db("unlock", "account")
    return reply


def balance() -> Reply:
    return 200, {"balance": db("get", "balance", 0)}


def book() -> Reply:
    # Bug: the counter is read in a second command, so two customers can get the same seat.
    db("add", "booked", 1)
    return 200, {"seat": db("get", "booked")}


def locked_book() -> Reply:
    # Bug: the lock never expires, and an error skips its release.
    if not db("lock", "seats"):
        return 409, {"error": "a booking is in progress"}

    reply = book()
    db("unlock", "seats")
    return reply


def bookings() -> Reply:
    return 200, {"booked": db("get", "booked", 0)}


def buy(item: str) -> Reply:
    receipt = os.urandom(16).hex()
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())

    # Bug: the two writes are not in one transaction.
    db("insert", "orders", {"item": item, "receipt": receipt, "created": created})
    db("add", "sold", 1)
    return 201, {"item": item, "receipt": receipt}


def orders() -> Reply:
    return 200, {"orders": db("get", "orders", []), "sold": db("get", "sold", 0)}


def issue_card() -> Reply:
    code = os.urandom(16).hex()
    db("set", code, 100)
    return 201, {"code": code}


def charge(code: str) -> Reply:
    try:
        db("add", code, -30)
    except ConnectionError:
        # Bug: the first attempt may have been applied.
        db("add", code, -30)

    return 200, {"charged": 30}


def card(code: str) -> Reply:
    return 200, {"code": code, "credit": db("get", code)}


serve(
    deposit,
    leased_deposit,
    balance,
    book,
    locked_book,
    bookings,
    buy,
    orders,
    issue_card,
    charge,
    card,
)
