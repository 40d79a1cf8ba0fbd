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


def main() -> None:
    client = int(os.environ["TRIBUNAL_CLIENT"])
    for number in range(int(os.environ["TRIBUNAL_OPERATIONS"])):
        f, value = random.choice([("read", None), ("write", 100 * client + number + 1)])
        record(type="invoke", f=f, value=value)
        try:
            record(type="ok", f=f, value=ask(f"write {value}" if value else "read"))
        except ConnectionRefusedError:
            record(type="fail", f=f, error="refused")  # it has had no effect
        except OSError as error:
            record(type="info", f=f, error=str(error))  # it may have had one


main()
