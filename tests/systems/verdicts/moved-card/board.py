"""A board with one card. Unless it is fixed, renaming saves the whole card."""

import sys

from web import Reply, redis, serve


def load() -> dict[str, object]:
    title, column_id = redis("HMGET", "card", "title", "column").split("\n")
    return {"id": 1, "title": title or "Draft", "column_id": int(column_id or 1)}


def move(column_id: str) -> Reply:
    redis("HSET", "card", "column", column_id)
    return 200, True


def rename(title: str) -> Reply:
    card = load()
    rest = [] if "fixed" in sys.argv else ["column", card["column_id"]]
    redis("HSET", "card", "title", title, *rest)
    return 200, True


def cards() -> Reply:
    return 200, [load()]


def column(column_id: str) -> Reply:
    card = load()
    lines = f"{card['title']}\n" if card["column_id"] == int(column_id) else ""
    return 200, f"column {column_id}\n{lines}"


serve(move, rename, cards, column)
