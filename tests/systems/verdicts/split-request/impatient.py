"""A counter that hangs up unless a POST arrives in one piece."""

import socket
import threading

from web import listen, send

count = 0
lock = threading.Lock()


def answer(connection: socket.socket) -> None:
    global count
    request = connection.recv(4096)
    if request.startswith(b"POST") and not request.endswith(b"\r\n\r\n"):
        print("malformed request", flush=True)
        return

    while not request.endswith(b"\r\n\r\n") and (chunk := connection.recv(4096)):
        request += chunk
    with lock:
        count += request.startswith(b"POST")
        send(connection, (200, {"count": count}), has_length=False)


listen(answer)
