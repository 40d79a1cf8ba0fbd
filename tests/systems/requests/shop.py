"""A shop that keeps its orders in a file. $BUG names a planted bug, each for one kind of fault."""

import _thread
import json
import os
import socket
import time

BUG = os.environ.get("BUG")
lock = _thread.allocate_lock()
Order = dict[str, object]


def load() -> list[Order]:
    if not os.path.exists("orders"):
        return []
    with open("orders") as file:
        return list(json.load(file))


def save(orders: list[Order]) -> None:
    name = f"orders-{_thread.get_ident()}"
    with open(name, "w") as file:
        json.dump(orders, file)
        file.flush()
        os.fsync(file)
    os.rename(name, "orders")
    if BUG != "unsynced":
        directory = os.open(".", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)


def buy(key: str) -> None:
    """Adds an order, unless one has this key."""
    if key and any(order["key"] == key for order in load()):
        return
    order: Order = {"key": key, "at": time.time(), "code": os.urandom(4).hex(), "paid": True}
    if BUG == "racy-key":
        with open("audit", "a") as audit:
            audit.write(key)
    orders = load()
    if BUG == "torn":
        save([*orders, order | {"paid": False}])
    save([*orders, order])


def serve(connection: socket.socket) -> None:
    with connection:
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            if not (part := connection.recv(4096)):
                return
            head += part
        action, _, key = head.decode().split()[1][1:].partition("/")
        with _thread.allocate_lock() if BUG in ("racy", "racy-key") else lock:
            if action == "buy":
                buy(key)
            body = json.dumps(load() if action == "orders" else action)
        status = 200 if action in ("buy", "orders") else 404
        reply = f"HTTP/1.0 {status} Done\r\nContent-Length: {len(body)}\r\n\r\n{body}"
        try:
            connection.sendall(reply.encode())
            connection.recv(1)
        except OSError:
            if BUG == "resent" and action == "buy":
                buy(key)


listener = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))
