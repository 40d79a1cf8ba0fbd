"""Places orders. With the argument `final`, it lists the stored orders instead."""

import json
import os
import sys
from http.client import HTTPConnection, HTTPException


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps(entry) + "\n")


def call(f: str, value: int | None, method: str, path: str) -> None:
    record(type="invoke", f=f, value=value)
    try:
        web = HTTPConnection("web", 8000, timeout=5)
        web.request(method, path)
        record(type="ok", f=f, value=json.load(web.getresponse()))
    except (OSError, HTTPException) as error:
        record(type="info", f=f, error=str(error))  # it may have had an effect


if "final" in sys.argv:
    call("read", None, "GET", "/orders")
else:
    # Each line is one operation. Reading it waits until the operation is due.
    for line in open(os.environ["TRIBUNAL_PLAN"]):
        order = int(line.split()[0])
        call("add", order, "POST", f"/orders/{order}")
