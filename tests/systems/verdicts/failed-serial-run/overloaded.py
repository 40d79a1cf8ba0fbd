"""A counter that drops some requests at random, and logs why."""

import os
import socket
import threading

from web import listen, read_head, send

count = 0
lock = threading.Lock()


def answer(connection: socket.socket) -> None:
    global count
    is_write = read_head(connection)[0] == "POST"
    if is_write and os.urandom(1)[0] < 80:
        print("error: no free worker", flush=True)
        return

    with lock:
        count += is_write
        send(connection, (200, {"count": count}), has_length=False)


listen(answer)
