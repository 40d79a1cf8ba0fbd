"""A client of pair.py, which takes each role and host from its plan."""

import os
import socket


def record(kind: str, f: str, value: str) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(f'{{"type":"{kind}","f":"{f}","value":{value or "null"}}}\n')


def perform(host: str, f: str, value: str) -> None:
    record("invoke", f, value)
    try:
        with socket.socket() as connection:
            connection.settimeout(2)
            connection.connect((host.encode(), 7000))
            connection.sendall(f"{f} {value}\n".encode())
            reply = connection.makefile("rb").readline().decode()
    except OSError:
        reply = ""

    if reply.endswith("\n") and not reply.startswith("error"):
        record("ok", f, value or reply.strip())
    else:
        record("info", f, value)


with open(os.environ["TRIBUNAL_PLAN"]) as plan:
    for line in plan:
        number, seed, role, host = line.split()
        if role == "update":
            perform(host, "write", number)
        else:
            perform(host, "read", "")
