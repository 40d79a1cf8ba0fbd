"""Forwards each request on a new connection, and retries it once."""

import contextlib
import socket


def forward(request: bytes) -> bytes:
    with socket.create_connection(("db", 7000)) as db:
        db.sendall(request)
        return db.makefile("rb").readline()


listener = socket.create_server(("", 7000))
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as client:
        request = client.makefile("rb").readline()
        try:
            reply = forward(request)
        except ConnectionResetError:
            reply = forward(request)
        client.sendall(reply)
