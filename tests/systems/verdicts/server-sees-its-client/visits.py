"""Stores the address and the day of each visit."""

import socket
import time

from web import listen, read_head, send

visits: list[str] = []


def answer(connection: socket.socket) -> None:
    if read_head(connection)[1] == "/visit":
        visits.append(f"{connection.getpeername()[0]} on {time.strftime('%d %B %Y')}")
        send(connection, (200, "welcome"))
    else:
        send(connection, (200, visits))


listen(answer)
