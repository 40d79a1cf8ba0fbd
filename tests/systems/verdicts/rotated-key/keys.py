"""Exchanges a key for a random one."""

import os
import sys

from web import Reply, redis, serve

SWAP = """
if redis.call('SREM', 'keys', ARGV[1]) == 0 and ARGV[3] == 'True' then return 0 end
return redis.call('SADD', 'keys', ARGV[2])
"""


def rotate(old: str) -> Reply:
    new = os.urandom(6).hex()
    exists = redis("SISMEMBER", "keys", old) == "1"
    if exists and redis("EVAL", SWAP, 0, old, new, "fixed" in sys.argv) == "1":
        return 200, {"key": new}
    return 401, {"error": "no such key"}


def keys() -> Reply:
    return 200, [{"key": key, "scope": "read"} for key in redis("SMEMBERS", "keys").split()]


serve(rotate, keys)
