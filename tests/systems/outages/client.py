"""Adds to the counter and reads it. `$BUG` names its planted bug, unless `$FIXED` is 1."""

import os
import socket
import sys
import time

BUG = os.environ.get("BUG") if os.environ.get("FIXED") != "1" else None
HOSTS = os.environ.get("HOSTS", "db").split()
if BUG == "resolves once":
    HOSTS = [socket.gethostbyname(host) for host in HOSTS]
if BUG == "has no failover":
    HOSTS = HOSTS[:1]
TRIES = 1 if BUG == "never retries" else int(os.environ.get("TRIES", 60))

connection: socket.socket | None = None


def exchange(host: str, request: str) -> int:
    global connection
    timeout = None if BUG == "has no timeout" else 1
    connection = connection or socket.create_connection((host, 7000), timeout)
    connection.sendall(f"{request}\n".encode())
    reply = b""
    while not reply.endswith(b"\n"):
        reply += (more := connection.recv(100))
        if not more:
            raise ConnectionError("the server hung up")
    if BUG == "gives up on lookups":
        connection = None
    return int(reply)


def ask(f: str, id: str) -> int | None:
    global connection
    for attempt in range(TRIES):
        suffix = f"-{attempt}" if BUG == "retries with a new id" else ""
        try:
            return exchange(HOSTS[attempt % len(HOSTS)], f"add {id}{suffix}" if f == "add" else f)
        except OSError as error:
            if BUG == "gives up on lookups" and isinstance(error, socket.gaierror):
                raise
            connection = None
            time.sleep(0.5 if TRIES > 3 else 0)
    return None


def record(kind: str, f: str, value: int | None) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(
            f'{{"type":"{kind}","f":"{f}","value":{"null" if value is None else value}}}\n'
        )


def perform(f: str, id: str) -> None:
    amount = 1 if f == "add" else None
    record("invoke", f, amount)
    result = ask(f, id)
    record("info" if result is None else "ok", f, amount or result)
    if result is None and "MAY_FAIL" not in os.environ:
        sys.exit("no answer")


if sys.argv[1:] == ["final"]:
    perform("read", "")
else:
    with open(os.environ["TRIBUNAL_PLAN"]) as plan:
        for line in plan:
            perform("add", line.split()[0])
