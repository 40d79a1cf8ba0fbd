"""A shop with sessions, behind REST, JSON-RPC and GraphQL. It is correct one request at a time."""

import contextlib
import io
import json
import os
import socket
import threading
import time
from typing import Any

Reply = tuple[int, dict[str, Any]]


def db(command: str, key: str, value: object = None) -> Any:
    with socket.create_connection(("db", 7000)) as connection:
        connection.sendall(f"{command} {key} {json.dumps(value)}\n".encode())
        line = connection.makefile().readline()

    if not line.endswith("\n"):
        raise ConnectionResetError
    return json.loads(line)


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def log_in(user: str) -> Reply:
    token = os.urandom(16).hex()
    db("set", f"session:{token}", user)
    return 200, {"token": token}


def create_order(item: str) -> Reply:
    reference = os.urandom(8).hex()
    db("insert", "orders", {"item": item, "reference": reference, "created": now()})
    return 201, next(row for row in db("get", "orders") if row["reference"] == reference)


def list_orders() -> Reply:
    rows = db("get", "orders", [])
    return 200, {"orders": [{**row, "paid": db("get", f"paid:{row['id']}", False)} for row in rows]}


def pay(order_id: int) -> Reply:
    if order_id > len(db("get", "orders", [])):
        return 404, {"error": "no such order"}

    # Bug: two requests can both pass this check.
    if db("get", f"paid:{order_id}"):
        return 409, {"error": "the order is paid"}

    # Bug: the two writes are not in one transaction.
    db("insert", "payments", {"order_id": order_id, "amount": 30, "created": now()})
    db("set", f"paid:{order_id}", True)
    return 200, {"order_id": order_id, "paid": True}


def deposit(amount: int) -> dict[str, Any]:
    # Bug: a concurrent deposit between the read and the write is lost.
    db("set", "balance", db("get", "balance", 0) + amount)
    return {"deposited": amount}


def call(request: dict[str, Any]) -> Reply:
    """Answers a JSON-RPC request."""
    if request["method"] == "wallet.deposit":
        result = deposit(request["params"]["amount"])
    else:
        db("set", "currency", request["params"]["currency"])
        result = request["params"]

    return 200, {"jsonrpc": "2.0", "id": request["id"], "result": result}


def mutate(request: dict[str, Any]) -> Reply:
    """Answers a GraphQL mutation."""
    if request["operationName"] == "Like":
        # Bug: a concurrent like between the read and the write is lost.
        db("set", "likes", db("get", "likes", 0) + 1)
        return 200, {"data": {"like": True}}

    db("set", "nickname", request["variables"]["name"])
    return 200, {"data": {"rename": True}}


def route(method: str, path: str, token: str, body: Any) -> Reply:
    match method, path.strip("/").split("/"):
        case "POST", ["login"]:
            return log_in(body["user"])
        case "POST", ["rpc"]:
            return call(body)
        case "POST", ["graphql"]:
            return mutate(body)
        case "GET", ["profile"]:
            keys = ["balance", "currency", "likes", "nickname"]
            return 200, {key: db("get", key) for key in keys}
        case _ if not db("get", f"session:{token}"):
            return 401, {"error": "log in first"}
        case "POST", ["orders"]:
            return create_order(body["item"])
        case "POST", ["orders", order_id, "pay"]:
            return pay(int(order_id))
        case "GET", ["orders"]:
            return list_orders()
        case "GET", ["payments"]:
            return 200, {"payments": db("get", "payments", [])}

    return 404, {"error": "no such path"}


def read_headers(stream: io.BufferedReader) -> dict[str, str]:
    headers = {}
    while line := stream.readline().decode().strip():
        name, _, value = line.partition(": ")
        headers[name.lower()] = value
    return headers


def answer(client: socket.socket) -> None:
    # A truncated request raises `ValueError`.
    with contextlib.suppress(OSError, ValueError), client, client.makefile("rb") as stream:
        method, path, _ = stream.readline().decode().split()
        headers = read_headers(stream)
        token = headers.get("authorization", "").removeprefix("Bearer ")
        length = int(headers.get("content-length", 0))
        request = json.loads(stream.read(length)) if length else None

        try:
            status, document = route(method, path, token, request)
        except OSError:
            status, document = 503, {"error": "the database is unavailable"}

        body = json.dumps(document)
        head = f"HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: {len(body)}\r\n"
        client.sendall(f"{head}Content-Type: application/json\r\n\r\n{body}".encode())


def main() -> None:
    listener = socket.create_server(("", 8000))
    while True:
        client, _ = listener.accept()
        threading.Thread(target=answer, args=[client]).start()


main()
