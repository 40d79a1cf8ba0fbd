import _socket
import os

restarted = os.path.exists("pid")
open("pid", "w").close()


def answer(f, v="-", k=None):
    jobs = sorted(n for n in os.listdir(".") if n.startswith("j"))
    if f == "enqueue":
        open("j" + v, "w").close()
        return "ok " + v
    if not jobs:
        return "fail poll timeout"
    os.remove(jobs[0])
    return "ok " + jobs[0][1:]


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
