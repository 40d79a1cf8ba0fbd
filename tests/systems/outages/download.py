"""Sends 20,000 bytes to each client. Unless FIXED is 1, it ignores the count of a short send."""

import os
import select
import socket

with socket.create_server(("", 7000)) as listener:
    while True:
        connection, _ = listener.accept()
        with connection:
            connection.setblocking(False)
            rest = b"x" * 20_000
            while rest:
                select.select([], [connection], [])
                rest = rest[connection.send(rest) :]
                if os.environ["FIXED"] != "1":
                    break
