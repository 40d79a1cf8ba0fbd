"""Counts payments in memory. A short read makes it miss one."""

import socket
import threading

from web import listen, send

count = 0
lock = threading.Lock()


def answer(connection: socket.socket) -> None:
    global count
    is_write = connection.recv(4096).startswith(b"POST")
    with lock:
        count += is_write
        send(connection, (200, count))


listen(answer)
