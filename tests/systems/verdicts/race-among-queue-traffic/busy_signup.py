"""A signup that checks for a duplicate, and writes to many queues before it acts on that."""

from web import Redis, Reply, redis, serve

QUEUES = [f"queue:{first}{second}" for first in "abcde" for second in "abcdefgh"]


def signup() -> Reply:
    db = Redis()
    is_known = db.call("KEYS", "user*")
    db.call("GET", "visits")

    # One pipeline of inline commands is a single step of the sweep.
    db.socket.sendall("".join(f"SET {queue} due\r\n" for queue in QUEUES).encode())
    for _ in QUEUES:
        db.read_value()

    if not is_known:
        db.call("RPUSH", "users", "ann")
    db.call("INCR", "visits")
    return 200, "##[error]welcome"


def users() -> Reply:
    return 200, redis("LRANGE", "users", 0, -1).split()


serve(signup, users)
