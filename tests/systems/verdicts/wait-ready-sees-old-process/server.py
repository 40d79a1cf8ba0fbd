import signal
import socket
import sys
import time


def stop(*_):
    time.sleep(2)  # flushes its state
    sys.exit()


def answer(f):
    return "ok"


listener = socket.create_server(("", 7000))
signal.signal(signal.SIGTERM, stop)
print("listening")
while True:
    with listener.accept()[0] as connection:
        try:
            connection.settimeout(1)
            connection.sendall(f"{answer(*connection.makefile().readline().split())}\n".encode())
        except (OSError, TypeError):
            pass
