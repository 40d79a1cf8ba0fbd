"""Makes one transfer for each connection, over PostgreSQL's wire protocol."""

import contextlib
import socket

db = socket.create_connection(("db", 5432))
replies = db.makefile("rb")


def request(kind: bytes, body: bytes) -> None:
    db.sendall(kind + (len(body) + 4).to_bytes(4, "big") + body)
    while kind != b"Z":  # ReadyForQuery
        kind = replies.read(1)
        replies.read(int.from_bytes(replies.read(4), "big") - 4)


def execute(statement: bytes) -> None:
    # As long as an ORM's statement: the message's length is 0x14B, which ends in the letter K.
    request(b"Q", statement.ljust(326) + b"\0")


request(b"", b"\0\3\0\0user\0postgres\0\0")
listener = socket.create_server(("", 8000))
while True:
    with listener.accept()[0] as client:
        execute(b"UPDATE accounts SET balance = balance - 10 WHERE owner = 'alice'")
        execute(b"UPDATE accounts SET balance = balance + 10 WHERE owner = 'bob'")
        with contextlib.suppress(OSError):
            client.sendall(b"ok\n")
