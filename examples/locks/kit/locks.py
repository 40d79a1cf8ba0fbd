"""The kit's side of an adapter in Python: it answers the workload's requests."""

import json
import os
import sys
from collections.abc import Callable
from typing import NamedTuple

LEASE = float(os.environ["LEASE"])


class Hold(NamedTuple):
    # Returns whether the library has held the lock ever since it was granted.
    holds: Callable[[], object]
    release: Callable[[], object]
    # The fencing token, if the library has one. It must be positive.
    token: int | None = None


def serve(acquire: Callable[[], Hold | None]) -> None:
    """Runs the adapter. `acquire` returns None, or raises an error, if it gets no lock."""
    hold = None
    for line in sys.stdin:
        request, value = line.strip(), None
        try:
            if request == "acquire":
                hold = acquire()
                value = hold and (True if hold.token is None else hold.token)
            elif request == "holds" and hold:
                value = bool(hold.holds())
            elif request == "release" and hold:
                hold.release()
            answer: dict[str, object] = {"value": value}
        except Exception as error:
            print(f"{request}: {error!r}", file=sys.stderr)
            answer = {"error": repr(error)}
        print(json.dumps(answer), flush=True)
