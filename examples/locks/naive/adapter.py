"""A lock with fencing tokens on Redis. The variable BUG plants a bug for each of the checks."""

import os
import socket
import time

from locks import LEASE, Hold, serve

BUG, LEASE_MS = os.environ.get("BUG"), int(LEASE * 1000)
ACQUIRE = "return redis.call('set', 'lock', unpack(ARGV)) and redis.call('incr', 'fence') or 0"
RELEASE = "return redis.call('get', 'lock') == ARGV[1] and redis.call('del', 'lock') or 0"


def call(command: str) -> int:
    with socket.create_connection(("redis", 6379), timeout=1) as connection:
        connection.sendall(f"{command}\r\n".encode())
        return int(connection.makefile().readline().removeprefix(":"))


def acquire() -> Hold | None:
    owner, expiry = os.urandom(8).hex(), "" if BUG == "orphan" else f"PX {LEASE_MS}"
    for _ in range(10):
        end = time.monotonic() + LEASE
        if token := call(f'EVAL "{ACQUIRE}" 0 {owner} NX {expiry}'):
            break
        time.sleep(LEASE / 10)
    else:
        return None
    if BUG == "orphan":
        call(f"PEXPIRE lock {LEASE_MS}")
    if BUG == "repeated-token":
        call(f"PEXPIRE fence {LEASE_MS}")
    release = "DEL lock" if BUG == "blind-release" else f'EVAL "{RELEASE}" 0 {owner}'
    return Hold(lambda: time.monotonic() < end, lambda: call(release), token)


serve(acquire)
