"""A client for `tribunal test`. Replace `read` and `write` with requests to your service.

Most applications need only [requests]. To use this client instead, write in tribunal.toml:

    [workload]
    run = "python3 tribunal_client.py"
    check = "--model cas-register --initial 0"
"""

import json
import os
import random
from http.client import HTTPException
from urllib.request import Request, urlopen

URL = "http://web:8000/value"


def read() -> int:
    with urlopen(URL, timeout=5) as response:
        return int(response.read())


def write(value: int) -> int:
    with urlopen(Request(URL, str(value).encode(), method="PUT"), timeout=5):
        return value


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps(entry) + "\n")


def perform(f: str, value: int | None) -> None:
    record(type="invoke", f=f, value=value)
    try:
        record(type="ok", f=f, value=read() if value is None else write(value))
    except (OSError, HTTPException) as error:
        record(type="info", f=f, error=str(error))  # it may have had an effect


# Each line is one operation. Reading it waits until the operation is due.
with open(os.environ["TRIBUNAL_PLAN"]) as plan:
    for line in plan:
        number, seed = map(int, line.split())
        perform(*random.Random(seed).choice([("read", None), ("write", number + 1)]))
