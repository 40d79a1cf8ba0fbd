"""Counts views through a pool, to which a failed connection does not return."""

from web import Redis, Reply, serve

pool: list[Redis] = []


def count() -> Reply:
    try:
        db = pool.pop(0)
    except IndexError:
        db = Redis()

    views = int(db.call("INCR", "views"))
    pool.append(db)
    return 200, {"views": views}


try:
    pool.extend(Redis() for _ in range(20))
except OSError as error:
    print(error)
serve(count)
