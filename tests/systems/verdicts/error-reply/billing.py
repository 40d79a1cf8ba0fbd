"""A shop that charges a bank over HTTP. $BUG says which of the bank's answers it misreads."""

import os
import socket
import sys
import time

from web import Reply, read_head, serve

BUG = os.environ.get("BUG", "")
charges: list[str] = []
orders: list[str] = []


def charge(key: str) -> Reply:
    if key not in charges:
        charges.append(key)
        with open("charges", "w") as file:
            file.write(" ".join(charges))
            file.flush()
            os.fsync(file.fileno())
    return 200, "charged"


def total() -> Reply:
    return 200, len(charges)


def ask_bank(key: str) -> int | OSError:
    try:
        with socket.create_connection(("bank", 8000), timeout=10) as connection:
            connection.sendall(f"POST /charge/{key} HTTP/1.0\r\n\r\n".encode())
            return int(read_head(connection)[1])
    except OSError as error:
        return error


def buy() -> Reply:
    key = f"order{len(orders)}"
    orders.append(key)

    attempts = 0
    while (answer := ask_bank(key)) != 200:
        attempts += 1
        is_closed = type(answer) is ConnectionError
        if BUG == "gives up silently" and answer == 503 and attempts == 5:
            break
        if BUG == "gives up late" and answer == 503 and attempts == 30:
            break
        if BUG == "drops after 429" and answer == 429:
            break
        if BUG == "trusts 503" and answer == 503 or BUG == "trusts a close" and is_closed:
            key += "x"
        time.sleep(min(0.5 * attempts, 2))
    return 200, "bought"


def count() -> Reply:
    return 200, len(orders)


if sys.argv[1] == "bank":
    serve(charge, total)
else:
    serve(buy, count)
