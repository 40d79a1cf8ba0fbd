"""A register on disk. It answers `read` and `write N`, one request per connection."""

import os
import socket


def load() -> str:
    if not os.path.exists("value"):
        return "0"
    with open("value") as file:
        return file.read()


def sync_directory() -> None:
    directory = os.open(".", os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def save(value: str) -> None:
    with open("value.new", "w") as file:
        file.write(value)
        file.flush()
        os.fsync(file.fileno())
    os.rename("value.new", "value")
    # The bug: a power loss can undo the rename. Uncomment the next line to fix it.
    # sync_directory()


def main() -> None:
    # The previous process may have crashed between a rename and its sync.
    sync_directory()
    listener = socket.create_server(("", 8000))
    while True:
        connection, _ = listener.accept()
        connection.settimeout(1)
        try:
            with connection, connection.makefile() as lines:
                request = lines.readline()
                if request.startswith("write ") and request.endswith("\n"):
                    save(request.split()[1])
                connection.sendall(f"{load()}\n".encode())
        except (TimeoutError, ConnectionError) as error:
            print("lost a client:", error)


main()
