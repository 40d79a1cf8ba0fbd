import os
import socket
import threading
import time

restarted = os.path.exists("started")
open("started", "w").close()
listener = socket.create_server(("", 7000))
if os.environ.get("PEER"):

    def beat():
        u = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        while True:
            u.sendto(b"hb", (os.environ["PEER"], 9))
            time.sleep(0.5)

    threading.Thread(target=beat, daemon=True).start()
if restarted and os.environ.get("WEDGE"):
    listener.close()
    time.sleep(1e6)
while True:
    with listener.accept()[0] as c:
        try:
            c.recv(99)
            c.sendall(b"1\n")
        except OSError:
            pass
