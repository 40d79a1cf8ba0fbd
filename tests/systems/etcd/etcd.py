"""A client of etcd's JSON gateway. Its argument is `wait`, `linearizable` or `serializable`."""

import binascii
import json
import os
import random
import socket
import sys
import time
from typing import Any


def post(member: int, path: str, **fields: object) -> Any:
    body = json.dumps({"key": "aw==", **fields})
    with socket.create_connection((f"etcd-{member}".encode(), 2379), timeout=1) as link:  # type: ignore[arg-type]
        request = f"POST /v3/kv/{path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}"
        link.sendall(request.encode())
        head, _, reply = link.makefile("rb").read().partition(b"\r\n\r\n")
    if b" 200 " not in head[:15] or not reply.rstrip().endswith(b"}"):
        raise OSError(reply)
    return json.loads(reply)


def record(kind: str, f: str, value: int | None) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps({"type": kind, "f": f, "value": value}) + "\n")


def wait() -> None:
    for member in (1, 2, 3):
        while True:
            try:
                post(member, "range")
                break
            except OSError:
                time.sleep(0.1)


def operate(value: int | None) -> None:
    """Writes a value, or reads one."""
    member, f = random.randint(1, 3), "read" if value is None else "write"
    record("invoke", f, value)
    try:
        if value is None:
            found = post(member, "range", serializable=sys.argv[1] == "serializable").get("kvs")
            value = int(binascii.a2b_base64(found[0]["value"])) if found else None
        else:
            post(member, "put", value=binascii.b2a_base64(b"%d" % value, newline=False).decode())
        record("ok", f, value)
    except OSError:
        record("info", f, value)


if sys.argv[1] == "wait":
    wait()
else:
    for n in range(int(os.environ["TRIBUNAL_OPERATIONS"])):
        operate(random.choice([None, 100 * int(os.environ["TRIBUNAL_CLIENT"]) + n]))
