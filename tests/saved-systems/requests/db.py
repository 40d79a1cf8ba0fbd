"""A correct key-value store. Each connection makes one atomic, durable command."""

import contextlib
import json
import os
import socket
import threading
import time
from typing import Any


def load() -> Any:
    if not os.path.exists("data.json"):
        return {}

    with open("data.json") as file:
        return json.load(file)


def save(data: dict[str, Any]) -> None:
    with open("data.new", "w") as file:
        json.dump(data, file)
        file.flush()
        os.fsync(file.fileno())

    os.rename("data.new", "data.json")
    directory = os.open(".", os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def execute(data: dict[str, Any], command: str, key: str, value: Any) -> Any:
    match command:
        case "get":
            return data.get(key, value)
        case "set":
            data[key] = value
        case "add":
            data[key] = data.get(key, 0) + value
        case "insert":
            rows = data.setdefault(key, [])
            rows.append({"id": len(rows) + 1, **value})
        case "lock":  # for `value` seconds, or without one until it is unlocked
            if time.time() < data.get(key, 0):
                return False
            data[key] = time.time() + value if value else float("inf")
        case "unlock":
            data.pop(key, None)

    save(data)
    return True


def main() -> None:
    data = load()
    mutex = threading.Lock()
    listener = socket.create_server(("", 7000))

    def serve(peer: socket.socket) -> None:
        with contextlib.suppress(OSError), peer:
            line = peer.makefile().readline()
            if not line.endswith("\n"):
                return

            command, key, value = line.split(" ", 2)
            with mutex:
                result = json.dumps(execute(data, command, key, json.loads(value)))
            peer.sendall(f"{result}\n".encode())

    while True:
        peer, _ = listener.accept()
        threading.Thread(target=serve, args=[peer]).start()


main()
