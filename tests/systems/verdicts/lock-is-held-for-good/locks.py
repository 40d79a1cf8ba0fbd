"""Serves one lock. With the bug, a restart finds it taken."""

import os
import socket

is_held = os.environ["BUG"] == "leaks" and os.path.exists("started")
open("started", "w").close()

listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as connection:
        request = connection.makefile("rb").readline().strip()
        if request:
            connection.sendall(b"held\n" if is_held and request == b"acquire" else b"ok\n")
            is_held = request == b"acquire"
