"""Sends each order once, and never retries. With `final`, checks that none was charged twice."""

import contextlib
import json
import os
import sys
from urllib.request import Request, urlopen

if "final" in sys.argv:
    keys = json.load(urlopen("http://api-1:8000/charges", timeout=5))
    sys.exit(f"an order was charged twice: {keys}" if len(set(keys)) < len(keys) else 0)

for line in open(os.environ["TRIBUNAL_PLAN"]):
    headers = {"Idempotency-Key": f"order-{line.split()[0]}"}
    with contextlib.suppress(OSError):
        urlopen(Request("http://api-1:8000/charge", b"", headers), timeout=5).close()
