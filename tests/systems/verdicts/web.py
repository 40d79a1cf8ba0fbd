"""An HTTP server, and clients of HTTP and Redis. Few imports keep each start cheap."""

import _thread
import json
import socket
from collections.abc import Callable

# A status and a value. Text is sent as it is, and the value of a redirect is its target.
Reply = tuple[int, object]


class Redis:
    """A connection to the machine `db`."""

    def __init__(self) -> None:
        self.socket = socket.create_connection(("db", 6379))
        self.lines = self.socket.makefile()

    def call(self, *words: object) -> str:
        """Runs a command. Null is empty, and an array has one item on each line."""
        parts = "".join(f"${len(str(word))}\r\n{word}\r\n" for word in words)
        self.socket.sendall(f"*{len(words)}\r\n{parts}".encode())
        return self.read_value()

    def read_value(self) -> str:
        line = self.read_line()
        if line[0] == "-":
            raise OSError(line)
        if line[0] == "*":
            return "\n".join(self.read_value() for _ in range(int(line[1:])))
        if line[0] == "$":
            return "" if line == "$-1" else self.read_line()
        return line[1:]

    def read_line(self) -> str:
        line = self.lines.readline()
        if not line.endswith("\n"):
            raise ConnectionError("the database hung up")
        return line.strip()


def redis(*words: object) -> str:
    """Runs one command on a new connection."""
    return Redis().call(*words)


def number(key: str) -> int:
    return int(redis("GET", key) or 0)


def read_head(connection: socket.socket) -> list[str]:
    """Returns the words of an HTTP message's head."""
    head = b""
    while b"\r\n\r\n" not in head:
        chunk = connection.recv(4096)
        if not chunk:
            raise ConnectionError("the peer hung up")
        head += chunk
    return head.decode().split()


def post(host: str, path: str) -> int | None:
    """Returns the status of the reply, or None if none arrives within ten seconds."""
    try:
        with socket.create_connection((host, 8000), timeout=10) as connection:
            connection.sendall(f"POST {path} HTTP/1.0\r\n\r\n".encode())
            return int(read_head(connection)[1])
    except OSError:
        return None


def encode(reply: Reply, has_length: bool = True) -> list[bytes]:
    """Returns a reply's head and its body."""
    status, value = reply
    head = f"HTTP/1.0 {status} Done\r\n"
    body = value if isinstance(value, str) else json.dumps(value)
    if 300 <= status < 400:
        head += f"Location: {value}\r\n"
        body = ""
    if has_length:
        head += f"Content-Length: {len(body)}\r\n"
    return [f"{head}\r\n".encode(), body.encode()]


def send(connection: socket.socket, reply: Reply, has_length: bool = True) -> None:
    connection.sendall(b"".join(encode(reply, has_length)))


def spawn(work: Callable[..., object], *arguments: object) -> None:
    _thread.start_new_thread(work, arguments)


def listen(answer: Callable[[socket.socket], None]) -> None:
    """Answers each connection on a new thread, and closes it."""

    def run(connection: socket.socket) -> None:
        with connection:
            try:
                answer(connection)
            except ConnectionError:
                pass

    listener = socket.create_server(("", 8000))
    while True:
        spawn(run, listener.accept()[0])


def serve(*handlers: Callable[..., Reply], has_length: bool = True) -> None:
    """Answers /NAME/A/B and /NAME/A?B with NAME(A, B)."""
    by_name = {handler.__name__: handler for handler in handlers}

    def answer(connection: socket.socket) -> None:
        name, *arguments = read_head(connection)[1].replace("?", "/").split("/")[1:]
        try:
            reply = by_name[name](*arguments)
        except Exception as error:
            print(repr(error), flush=True)
            reply = 500, {"error": "internal error"}
        send(connection, reply, has_length)

    listen(answer)
