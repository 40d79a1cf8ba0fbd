"""A counter on disk. It answers `add ID`, `read` and `age`, one request per line."""

import os
import select
import socket
import time

FIXED = os.environ.get("FIXED") == "1"
# The new version has another file. The planted bug is that it does not migrate the old one.
LOG = os.environ.get("LOG", "log" if FIXED or "NEW" not in os.environ else "log-v2")
IDLE_TIMEOUT = float(os.environ.get("IDLE_TIMEOUT", 1e6))

clock = time.monotonic if FIXED else time.time
started = clock()


def answer(verb: str, *arguments: str) -> int:
    with open(LOG, "a+") as log:
        log.writelines(f"{id}\n" for id in arguments)
        log.seek(0)
        return len(set(log)) if verb != "age" else int(clock() - started)


def serve(connection: socket.socket) -> bool:
    try:
        request = connection.recv(100).decode()
        while request and not request.endswith("\n") and (more := connection.recv(100)):
            request += more.decode()
        if request.endswith("\n"):
            connection.sendall(f"{answer(*request.split())}\n".encode())
        return request.endswith("\n")
    except OSError:
        return False


listener = socket.create_server(("", 7000))
deadlines: dict[socket.socket, float] = {}
while True:
    wait = max(0, min(deadlines.values()) - time.monotonic()) if deadlines else None
    for ready in select.select([listener, *deadlines], [], [], wait)[0]:
        if ready is listener:
            ready = listener.accept()[0]
            ready.settimeout(1)
        elif not serve(ready):
            deadlines[ready] = 0
            continue
        deadlines[ready] = time.monotonic() + IDLE_TIMEOUT
    for expired in [it for it, deadline in deadlines.items() if deadline <= time.monotonic()]:
        del deadlines[expired]
        expired.close()
