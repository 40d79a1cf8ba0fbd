"""A durable counter, which serves one connection at a time."""

import contextlib
import os
import socket

log = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND | os.O_SYNC)
listener = socket.create_server(("", 7000))
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as peer:
        for line in peer.makefile("rb"):
            result = os.write(log, b"+") if line == b"add\n" else os.fstat(log).st_size
            peer.sendall(b"%d\n" % result)
