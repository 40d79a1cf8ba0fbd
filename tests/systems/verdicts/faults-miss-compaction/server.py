import socket
import threading
import time

log, lock = open("log", "a", buffering=1), threading.Lock()


def maintain():
    for tick in range(80):
        with open("heartbeat", "w") as heartbeat:
            heartbeat.write(str(tick))
        time.sleep(0.1)
    # The compaction rewrites the log in place.
    with lock:
        items = open("log").read()
        log.truncate(0)
        time.sleep(4)
        log.write(items)


def answer(f, value=None):
    with lock:
        if f == "add":
            log.write(value + "\n")
        return f"ok [{','.join(open('log').read().split())}]"


listener = socket.create_server(("", 7000))
threading.Thread(target=maintain).start()
while True:
    with listener.accept()[0] as connection:
        try:
            connection.settimeout(1)
            connection.sendall(f"{answer(*connection.makefile().readline().split())}\n".encode())
        except (OSError, TypeError):
            pass
