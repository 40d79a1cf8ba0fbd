import os
import socket

items = []
log = os.open("requests.log", os.O_WRONLY | os.O_CREAT)


# This machine stands for a service that is not under test, and keeps its set in memory.
def answer(f, value=None):
    try:
        os.write(log, b"request\n")
    except OSError:
        os._exit(1)
    if f == "add":
        items.append(value)
        return f"ok {value}"
    return f"ok [{','.join(items)}]"


listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as connection:
        try:
            connection.settimeout(1)
            connection.sendall(f"{answer(*connection.makefile().readline().split())}\n".encode())
        except (OSError, TypeError):
            pass
