import _socket
import os

restarted = os.path.exists("pid")
open("pid", "w").close()


def answer(f, v="-", k="x"):
    if restarted and f == "write":
        return "fail database is locked"
    if f == "write":
        with open("t", "w") as t:
            t.write(v)
        os.rename("t", "k" + k)
        return "ok " + v
    return "ok " + open("k" + k).read() if os.path.exists("k" + k) else "ok null"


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
