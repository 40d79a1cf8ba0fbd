"""A threaded HTTP server and a client of `db.py`. Importing `http.server` would slow each start."""

import contextlib
import json
import socket
import threading
from collections.abc import Callable
from typing import Any

Reply = tuple[int, dict[str, Any]]
Handler = Callable[..., Reply]


def db(command: str, key: str, value: object = None) -> Any:
    with socket.create_connection(("db", 7000)) as connection:
        connection.sendall(f"{command} {key} {json.dumps(value)}\n".encode())
        line = connection.makefile().readline()

    if not line.endswith("\n"):
        raise ConnectionResetError
    return json.loads(line)


def answer(client: socket.socket, routes: dict[str, Handler]) -> None:
    with contextlib.suppress(OSError), client:
        request = b""
        while not request.endswith(b"\r\n\r\n"):
            chunk = client.recv(4096)
            if not chunk:
                return
            request += chunk

        path = request.decode().split()[1]
        name, *arguments = path.strip("/").split("/")
        try:
            status, document = routes[name](*arguments)
        except OSError:
            status, document = 503, {"error": "the database is unavailable"}

        body = json.dumps(document)
        head = f"HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: {len(body)}\r\n"
        client.sendall(f"{head}Content-Type: application/json\r\n\r\n{body}".encode())


def serve(*handlers: Handler) -> None:
    """Answers `/NAME/ARGUMENT` with the handler of that name."""
    routes = {handler.__name__: handler for handler in handlers}
    listener = socket.create_server(("", 8000))

    while True:
        client, _ = listener.accept()
        threading.Thread(target=answer, args=[client, routes]).start()
