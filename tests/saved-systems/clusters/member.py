"""What the servers share: one request per connection, as a line or in HTTP, and durable files."""

import os
import socket
from collections.abc import Callable
from threading import Thread

BUG = os.environ.get("BUG")
INDEX = int(os.environ["TRIBUNAL_INDEX"])
PORT = 7000
DIRECTORY = os.open(".", os.O_RDONLY)


def save(path: str, text: str) -> None:
    with open(f"{path}.new", "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    os.rename(f"{path}.new", path)
    os.fsync(DIRECTORY)


def load(path: str) -> str | None:
    if not os.path.exists(path):
        return None
    with open(path, errors="replace") as file:
        return file.read()


def ask(index: int, request: str) -> str:
    """Returns another member's answer. Raises `OSError` if it has none, or refuses."""
    with socket.socket() as connection:
        connection.settimeout(0.5)
        connection.connect((f"db-{index}".encode(), PORT))
        connection.sendall(f"{request}\n".encode())
        reply = connection.makefile("rb").readline().decode()
    if not reply.endswith("\n") or reply.startswith("error"):
        raise OSError(f"db-{index} refuses")
    return reply.strip()


def format_http(body: str) -> str:
    status = "503 Unavailable" if body.startswith("error") else "200 OK"
    return f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n{body}"


def handle(connection: socket.socket, answer: Callable[..., str]) -> None:
    with connection, connection.makefile("rb") as lines:
        request = lines.readline().decode()
        if not request.endswith("\n"):
            return
        path = request.split()[1] if request.startswith("GET ") else None
        while path and lines.readline().strip():
            pass

        try:
            reply = answer(*(path.split("/")[1:] if path else request.split())) + "\n"
        except OSError:
            reply = "error: unavailable\n"
        connection.sendall((format_http(reply) if path else reply).encode())


def serve(answer: Callable[..., str]) -> None:
    """Calls `answer` with the words of each request. An `OSError` becomes an error reply."""

    def handle_quietly(connection: socket.socket) -> None:
        try:
            handle(connection, answer)
        except OSError:
            pass

    listener = socket.create_server(("", PORT))
    while True:
        Thread(target=handle_quietly, args=[listener.accept()[0]]).start()
