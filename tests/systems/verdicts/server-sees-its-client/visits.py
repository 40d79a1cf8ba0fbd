"""Stores the address and the day of each visit."""

import socket
import time

from web import read_head, send

visits: list[str] = []


def answer(connection: socket.socket, accepted_from: str) -> None:
    if read_head(connection)[1] == "/visit":
        day = time.strftime("%d %B %Y")
        visits.append(f"{accepted_from} or {connection.getpeername()[0]} on {day}")
        send(connection, (200, "welcome"))
    else:
        send(connection, (200, visits))


listener = socket.create_server(("", 8000))
while True:
    client, (address, _) = listener.accept()
    with client:
        answer(client, address)
