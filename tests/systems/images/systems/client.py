"""Reads and writes a register at the URL in its argument, and records each operation."""

import json
import os
import random
import sys
from http.client import HTTPConnection, HTTPException
from urllib.parse import urlsplit

URL = urlsplit(sys.argv[1])


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps(entry) + "\n")


def ask(value: int | None) -> int:
    connection = HTTPConnection(URL.netloc, timeout=2)
    connection.request("PUT" if value else "GET", URL.path, str(value) if value else None)
    response = connection.getresponse()
    if response.status >= 500:
        raise HTTPException(response.status)
    return value or (0 if response.status == 404 else int(response.read()))


def perform(f: str, value: int | None) -> None:
    record(type="invoke", f=f, value=value)
    try:
        record(type="ok", f=f, value=ask(value))
    except (OSError, HTTPException) as error:
        record(type="info", f=f, error=str(error))


if sys.argv[2:] == ["final"]:
    perform("read", None)
else:
    with open(os.environ["TRIBUNAL_PLAN"]) as plan:
        for line in plan:
            number, seed = map(int, line.split())
            perform(*random.Random(seed).choice([("read", None), ("write", number + 1)]))
