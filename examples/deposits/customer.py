"""Makes deposits and reads the balance. With `final`, reads it once."""

import json
import os
import sys
from http.client import HTTPException
from urllib.request import urlopen


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps(entry) + "\n")


def call(f: str, value: int | None, path: str, body: bytes | None) -> None:
    record(type="invoke", f=f, value=value)
    try:
        with urlopen(f"http://web:8000{path}", body, timeout=15) as response:
            record(type="ok", f=f, value=int(response.read()))
    except (OSError, HTTPException) as error:
        record(type="info", f=f, error=str(error))  # it may have had an effect


if "final" in sys.argv:
    call("read", None, "/balance", None)
else:
    # Each line is one operation. Reading it waits until the operation is due.
    for line in open(os.environ["TRIBUNAL_PLAN"]):
        _, seed = map(int, line.split())
        if seed % 3 == 0:
            call("read", None, "/balance", None)
        else:
            call("add", 10, "/deposit/10", b"")
