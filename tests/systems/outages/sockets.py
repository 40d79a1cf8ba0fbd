"""Prints what a socket sees after its connection is reset or has gone silent.

With a host name, it asks `fault` for that. Otherwise it is its own peer, on real Linux.
"""

import ctypes
import errno
import os
import select
import socket
import struct
import sys
import time
from collections.abc import Callable

SO_ATTACH_FILTER = 26


def broken(verb: str, *options: tuple[int, int, int]) -> socket.socket:
    """Returns a socket whose connection has just had a fault."""
    own = socket.create_connection(address, 1)
    for option in options:
        own.setsockopt(*option)
    if listener is None:
        time.sleep(0.1)
        os.system(f"fault {verb} {address[0]}")
    elif verb == "reset":
        with listener.accept()[0] as peer:
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    else:
        # A filter of one instruction, `ret #0`, drops every packet before TCP sees it.
        code = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))
        peers.append(listener.accept()[0])
        program = struct.pack("HP", 1, ctypes.addressof(code))
        peers[-1].setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
    time.sleep(0.1)
    return own


def attempt(call: Callable[[], object]) -> str:
    try:
        return repr(call())
    except OSError as error:
        return errno.errorcode[error.errno] if error.errno else "waits"


def show(title: str, own: socket.socket, calls: str, timeout: float = 0.3) -> None:
    own.settimeout(timeout)
    poll = select.poll()
    poll.register(own, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
    actions: dict[str, Callable[[], object]] = {
        "poll": lambda: hex(poll.poll(0)[0][1]),
        "recv": lambda: own.recv(1),
        "send": lambda: own.send(b"x"),
        "peer": lambda: own.getpeername()[1] == address[1],
    }
    print(f"{title}:", ", ".join(f"{name} {attempt(actions[name])}" for name in calls.split()))


listener = None if sys.argv[1:] else socket.create_server(("127.0.0.1", 0))
address = listener.getsockname() if listener else (sys.argv[1], 7000)
peers: list[socket.socket] = []
TCP = socket.IPPROTO_TCP
KEEPALIVE = [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)] + [
    (TCP, name, 1) for name in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
]
USER_TIMEOUT = (TCP, socket.TCP_USER_TIMEOUT, 1000)

show("reset, then read", broken("reset"), "poll peer recv poll recv send")
show("reset, then write", broken("reset"), "send send recv")
show("silent", broken("half-open"), "poll recv send recv poll peer")
show("silent, keepalive", broken("half-open", *KEEPALIVE), "recv poll recv send peer", 10)
show("silent, user timeout", broken("half-open", USER_TIMEOUT), "send recv poll send", 10)
