"""A server that exits if its database is down at its start, and relies on a supervisor."""

import os

from web import Reply, redis, serve


def abort() -> Reply:
    os._exit(1)


redis("PING")
serve(abort)
