"""Appends notes to a file, each with its time."""

import time

from web import Reply, serve


def add() -> Reply:
    with open("notes", "a") as file:
        file.write(time.strftime("<li>Hello, on %b %d, %Y at %H:%M</li>\n"))
    return 303, "/notes"


def notes() -> Reply:
    with open("notes") as file:
        return 200, file.read()


open("notes", "a").close()
serve(add, notes)
