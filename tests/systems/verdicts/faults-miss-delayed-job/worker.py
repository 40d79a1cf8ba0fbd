import socket
import time


def ask(request):
    with socket.create_connection(("queue", 7000)) as connection:
        connection.sendall(f"{request}\n".encode())
        return connection.makefile().readline().strip()


# Nothing gives a job back if the worker dies while it has it.
while True:
    if job := ask("take"):
        time.sleep(2)
        ask(f"finish {job}")
    else:
        time.sleep(0.5)
