"""Turns a library's `create`, `add` and `read` into a client for `--checker set`."""

import json
import os
import sys
from collections.abc import Callable


def record(**entry: object) -> None:
    with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
        history.write(json.dumps(entry) + "\n")


def add_each(add: Callable[[int], None], refusal: tuple[type[Exception], ...]) -> None:
    with open(os.environ["TRIBUNAL_PLAN"]) as plan:
        for line in plan:
            number = int(line.split()[0])
            record(type="invoke", f="add", value=number)
            try:
                add(number)
            except refusal as error:
                record(type="fail", f="add", error=repr(error))
            except Exception as error:
                record(type="info", f="add", error=repr(error))
            else:
                record(type="ok", f="add", value=number)


def main(
    create: Callable[[], None],
    add: Callable[[int], None],
    read: Callable[[], list[int]],
    refusal: tuple[type[Exception], ...] = (),
) -> None:
    """Runs the part that the argument names. A `refusal` says that nothing was committed."""
    match sys.argv[1:]:
        case ["setup"]:
            create()
        case ["final"]:
            record(type="invoke", f="read")
            numbers = read()
            record(type="ok", f="read", value=numbers)
            if len(numbers) != len(set(numbers)):
                sys.exit(f"a number was added twice: {sorted(numbers)}")
        case _:
            add_each(add, refusal)
