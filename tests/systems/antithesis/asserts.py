"""Makes the assertions that its argument selects. src/main.rs does the same."""

import sys
import time

from antithesis.assertions import always, reachable, sometimes, unreachable
from antithesis.lifecycle import setup_complete

mode = sys.argv[1]
if mode == "server":
    setup_complete({})
    time.sleep(86_400)
always(mode != "always", "always", {})
sometimes(mode != "sometimes", "sometimes", {})
if mode != "reachable":
    reachable("reachable", {})
if mode == "unreachable":
    unreachable("unreachable", {})
