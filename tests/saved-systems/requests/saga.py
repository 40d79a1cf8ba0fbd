"""A saga that reserves an item, and then charges for it or releases it again."""

import os
import threading
import time

from kit import Reply, db, serve

STOCK = 10
CREDIT = 100


def finish(order: dict[str, str]) -> None:
    """Runs the remaining steps of an order."""
    reference, price = order["reference"], int(order["price"])
    if db("get", f"status:{reference}"):
        return

    db("set", f"reserved:{reference}", 1)
    if price <= CREDIT:
        db("set", f"charged:{reference}", price)
        db("set", f"status:{reference}", "confirmed")
    else:
        # Bug: the order ends before its compensation, so a restart does not release its item.
        db("set", f"status:{reference}", "canceled")
        db("set", f"reserved:{reference}", 0)


def buy(price: str) -> Reply:
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    order = {"reference": os.urandom(8).hex(), "price": price, "created": created}
    db("insert", "orders", order)

    threading.Thread(target=finish, args=[order]).start()
    return 202, {"reference": order["reference"]}


def orders() -> Reply:
    rows = db("get", "orders", [])
    for row in rows:
        row["status"] = db("get", f"status:{row['reference']}", "open")

    reserved = sum(db("get", f"reserved:{row['reference']}", 0) for row in rows)
    charged = sum(db("get", f"charged:{row['reference']}", 0) for row in rows)
    return 200, {"orders": rows, "stock": STOCK - reserved, "charged": charged}


for unfinished in db("get", "orders", []):
    finish(unfinished)

serve(buy, orders)
