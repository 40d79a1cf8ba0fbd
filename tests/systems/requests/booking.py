"""An agent that books seats with Try, Confirm and Cancel. $BUG names a planted bug.

The argument selects the machine. Both answer each line with a line, which takes two sends.
"""

import _thread
import os
import socket
import sys
import time

BUG = os.environ.get("BUG")
bookings: dict[str, str] = {}


def seats(line: str) -> str:
    action, _, key = line.partition(" ")
    if action == "try":
        bookings.setdefault(key, "held")
    elif action == "confirm" and bookings.get(key) != "canceled":
        bookings[key] = "sold"
    elif action == "cancel" and (key in bookings or BUG != "late-try"):
        bookings[key] = "canceled"
    statuses = list(bookings.values())
    return f"held={statuses.count('held')} sold={statuses.count('sold')}"


def ask(connection: socket.socket, line: str) -> None:
    connection.sendall(f"{line}\n".encode())
    with connection.makefile() as replies:
        if not replies.readline().endswith("\n"):
            raise ConnectionError


def agent(_line: str) -> str:
    key = os.urandom(4).hex()
    try:
        with socket.create_connection(("seats", 80), None if BUG == "patient" else 10) as link:
            ask(link, f"try {key}")
            time.sleep(0.1)
            if BUG != "idle" or not link.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                ask(link, f"confirm {key}")
    except OSError:
        with socket.create_connection(("seats", 80)) as link:
            ask(link, f"cancel {key}")
        raise
    return "booked"


def serve(connection: socket.socket) -> None:
    answer = seats if sys.argv[1] == "seats" else agent
    try:
        with connection, connection.makefile() as lines:
            for line in lines:
                connection.sendall(answer(line.strip()).encode())
                connection.sendall(b"\n")
    except OSError:
        pass


listener = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))
