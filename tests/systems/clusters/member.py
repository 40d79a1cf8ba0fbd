"""What both servers share: one request per connection, as a line or in HTTP, and durable files."""

import os
import socket
from collections.abc import Callable
from threading import Thread

BUG = os.environ.get("BUG") if os.environ.get("FIXED") != "1" else None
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


def format_http(path: str, body: str) -> str:
    """Formats a response. `$ERROR_STATUS` is the status of an error, whose text only a 200 has."""
    status = os.environ.get("ERROR_STATUS", "503") if body.startswith("error") else "200"
    status = "404" if body == "missing\n" else status
    location = f"Location: http://db-{3 - INDEX}:{PORT}{path}\r\n" if status == "307" else ""
    body = body if status == "200" else ""
    return f"HTTP/1.1 {status} -\r\n{location}Content-Length: {len(body)}\r\n\r\n{body}"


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
        connection.sendall((format_http(path, reply) if path else reply).encode())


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
