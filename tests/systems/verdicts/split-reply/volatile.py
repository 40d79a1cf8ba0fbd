"""Counts payments in memory, so a crash after a reply loses an acknowledged one."""

import socket
import sys
import threading

from web import encode, listen, read_head

count = 0
lock = threading.Lock()


def answer(connection: socket.socket) -> None:
    global count
    is_write = read_head(connection)[0] == "POST"
    with lock:
        count += is_write
        parts = encode((200, count))

    for part in [b"".join(parts)] if "one-send" in sys.argv else parts:
        connection.sendall(part)


listen(answer)
