"""A counter behind JSON-RPC, where even an error has the status 200."""

import sys

from web import Reply, number, redis, serve


def vote() -> Reply:
    try:
        if "racy" in sys.argv:
            redis("SET", "votes", number("votes") + 1)
        else:
            redis("INCR", "votes")
    except OSError:
        return 200, {"jsonrpc": "2.0", "error": {"code": -32603, "message": "Internal error"}}
    return 200, {"jsonrpc": "2.0", "result": True}


def votes() -> Reply:
    return 200, {"votes": number("votes")}


serve(vote, votes)
