"""Keeps a value in a file, through native asynchronous I/O. The bug syncs without waiting."""

import ctypes
import mmap
import os
import socket
import struct

IO_SETUP, IO_GETEVENTS, IO_SUBMIT = 206, 208, 209
PWRITE, FDSYNC = 1, 3
SECTOR = 512

libc = ctypes.CDLL(None)
context = ctypes.c_ulong()
libc.syscall(IO_SETUP, 8, ctypes.byref(context))
sector = mmap.mmap(-1, SECTOR)
file = os.open("value", os.O_RDWR | os.O_CREAT | os.O_DIRECT)
os.posix_fallocate(file, 0, SECTOR)
os.fsync(file)


def submit(opcode: int, address: int = 0, length: int = 0) -> None:
    iocb = ctypes.create_string_buffer(struct.pack("16xH2xiQQ24x", opcode, file, address, length))
    pointer = ctypes.c_void_p(ctypes.addressof(iocb))
    assert libc.syscall(IO_SUBMIT, context, ctypes.c_long(1), ctypes.byref(pointer)) == 1


def wait() -> None:
    event = ctypes.create_string_buffer(32)
    one = ctypes.c_long(1)
    assert libc.syscall(IO_GETEVENTS, context, one, one, event, None) == 1
    assert struct.unpack("16xq8x", event.raw)[0] >= 0


def store(value: bytes) -> None:
    sector[:] = value.ljust(SECTOR, b"\0")
    submit(PWRITE, ctypes.addressof(ctypes.c_char.from_buffer(sector)), SECTOR)
    if os.environ["BUG"] == "yes":
        submit(FDSYNC)
        wait()
    else:
        wait()
        submit(FDSYNC)
    wait()


os.preadv(file, [sector], 0)
server = socket.create_server(("", 8000))
while True:
    connection, _ = server.accept()
    with connection:
        request = connection.recv(4096)
        if request.startswith(b"PUT /"):
            store(request.split()[1][1:])
        body = b"ok" if request.startswith(b"PUT /") else sector[:].rstrip(b"\0")
        connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
