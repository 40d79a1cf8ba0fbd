"""Publishes to a broker with a binary protocol, and forgets its count in a crash."""

import os
import socket
import sys
import time

from web import Reply, listen, serve, spawn

PING = b"\xc0\x00"
counts = {"sent": 0}


def acknowledge(connection: socket.socket) -> None:
    while message := connection.recv(4096):
        if message.endswith(b"\xff"):
            connection.sendall(b"\x40\x02\x00\x01")


def ping() -> None:
    with socket.create_connection(("broker", 8000)) as connection:
        while True:
            connection.sendall(PING)
            time.sleep(1)


def publish() -> Reply:
    token = os.environ["TOKEN"].encode()
    with socket.create_connection(("broker", 8000)) as connection:
        connection.sendall(b"\x10\x00\x05guest\x00\x06sesame\xff")
        connection.recv(4, socket.MSG_WAITALL)
        connection.sendall(b"\x32\x00\x06orders\x00" + token[:-2])
        connection.sendall(token[-2:] + b"\xff")
        connection.recv(4, socket.MSG_WAITALL)
    counts["sent"] += 1
    return 200, {}


def show() -> Reply:
    return 200, counts


if sys.argv[1] == "broker":
    listen(acknowledge)
spawn(ping)
serve(publish, show)
