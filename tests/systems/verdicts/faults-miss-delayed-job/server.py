import socket
import time

waiting, unfinished = [], set()


def answer(f, job=None):
    if f == "add":
        waiting.append((time.monotonic() + 10, job))
        unfinished.add(job)
    elif f == "take":
        return waiting.pop(0)[1] if waiting and waiting[0][0] < time.monotonic() else ""
    elif f == "finish":
        unfinished.discard(job)
    return len(unfinished)


listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as connection:
        try:
            connection.settimeout(1)
            connection.sendall(f"{answer(*connection.makefile().readline().split())}\n".encode())
        except (OSError, TypeError):
            pass
