"""Confirms a seat, and then cancels its expiry. A crash after the reply skips that second step."""

import os
import socket
import time

from web import listen, read_head, send

EXPIRY_SECONDS = 120


def answer(connection: socket.socket) -> None:
    if read_head(connection)[1] == "/confirm":
        open("confirmed", "w").close()
        send(connection, (200, "confirmed"))
        time.sleep(0.1)
        open("kept", "w").close()
        return

    is_confirmed = os.path.exists("confirmed")
    is_fresh = is_confirmed and time.time() < os.path.getmtime("confirmed") + EXPIRY_SECONDS
    send(connection, (200, {"confirmed": is_fresh or is_confirmed and os.path.exists("kept")}))


listen(answer)
