"""Forwards all requests on the connection that it opens at its start."""

import contextlib
import socket

db = socket.create_connection(("db", 7000))
replies = db.makefile("rb")
listener = socket.create_server(("", 7000))
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as client:
        db.sendall(client.makefile("rb").readline())
        client.sendall(replies.readline())
