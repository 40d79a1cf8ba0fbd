import _socket
import os

restarted = os.path.exists("pid")
open("pid", "w").close()

log = open("log", "a", buffering=1)


def answer(f, v="-", k=None):
    pass
    if f == "health":
        return "ok 1"
    if f == "add":
        log.write(v + "\n")
        return "ok " + v
    if f == "count":
        return len(open("log").read().split())
    return "ok [" + ",".join(open("log").read().split()) + "]"


listener = _socket.socket()
listener.setsockopt(1, 2, 1)
listener.bind(("", 7000))
listener.listen(16)
while True:
    c = _socket.socket(fileno=listener._accept()[0])
    try:
        c.settimeout(1)
        data = b""
        while not data.endswith(b"\n") and (more := c.recv(4096)):
            data += more
        words = data.decode().split() if data.endswith(b"\n") else []
        if words and (r := answer(*words)) is not None:
            c.sendall(f"{r}\n".encode())
    except OSError:
        pass
    c.close()
