"""Reads and writes the register, and records each operation in the history."""

import json
import os
import random
import socket


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps(entry) + "\n")


def ask(request: str) -> int:
    with socket.create_connection(("server", 8000), timeout=1) as connection:
        connection.sendall(f"{request}\n".encode())
        reply = connection.makefile().readline()
    if not reply.endswith("\n"):
        raise ConnectionError("the server hung up")
    return int(reply)


def perform(f: str, value: int | None) -> None:
    record(type="invoke", f=f, value=value)
    try:
        record(type="ok", f=f, value=ask(f"write {value}" if value else "read"))
    except ConnectionRefusedError:
        record(type="fail", f=f, error="refused")  # it has had no effect
    except OSError as error:
        record(type="info", f=f, error=str(error))  # it may have had one


def main() -> None:
    # Each line is one operation. Reading it waits until the operation is due.
    with open(os.environ["TRIBUNAL_PLAN"]) as plan:
        for line in plan:
            number, seed = map(int, line.split())
            perform(*random.Random(seed).choice([("read", None), ("write", number + 1)]))


main()
