"""Notes behind a login, with a cookie, a CSRF token, redirects and compressed pages.

A note appears three seconds after it was sent. With BUG, its idempotency key is ignored.
"""

import os
import socket
import time
import zlib

from web import listen, spawn

tokens: dict[str, str] = {}
keys: dict[str, object] = {}
notes: list[str] = []


def publish(note: str) -> None:
    time.sleep(3)
    notes.append(note)


def respond(path: str, headers: dict[str, str], form: dict[str, str]) -> tuple[str, str]:
    """Returns the status with any headers, and the page."""
    if path == "/login" and form["password"] == "private-password":
        cookie = f"session=private-{os.urandom(8).hex()}"
        tokens[cookie] = f"private-{os.urandom(8).hex()}"
        return f"303 See Other\r\nLocation: /\r\nSet-Cookie: {cookie}", ""

    token = tokens.get(headers.get("Cookie", ""))
    if token and path == "/":
        items = "".join(f"<li>{note}</li>\n" for note in notes)
        return "200 OK", f'<input name="csrf_token" value="{token}">\n{items}'
    if not token or form.get("csrf_token") != token:
        return "403 Forbidden", ""

    if keys.setdefault(headers["Idempotency-Key"], form) is form or os.environ["BUG"] == "yes":
        spawn(publish, form["note"])
    return "303 See Other\r\nLocation: /", ""


def answer(connection: socket.socket) -> None:
    with connection.makefile() as stream:
        lines = list(iter(lambda: stream.readline().strip(), ""))
        if not lines:
            return
        headers = dict(line.split(": ", 1) for line in lines[1:])
        body = stream.read(int(headers.get("Content-Length", 0)))

    print(lines, body, flush=True)
    form = dict(field.split("=") for field in body.split("&") if field)
    status, page = respond(lines[0].split()[1], headers, form)

    gzip = zlib.compressobj(wbits=31)
    head = f"HTTP/1.0 {status}\r\nContent-Type: text/html\r\nContent-Encoding: gzip\r\n\r\n"
    connection.sendall(head.encode() + gzip.compress(page.encode()) + gzip.flush())


listen(answer)
