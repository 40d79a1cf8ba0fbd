"""Commits an upload's row, and then moves its file into place. A crash can separate the two."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path

from web import Reply, serve


def sql(statement: str) -> list[tuple[str]]:
    with closing(sqlite3.connect("data.db", isolation_level=None, timeout=30)) as database:
        return database.execute(statement).fetchall()


def upload() -> Reply:
    Path("report.new").write_text("figures")
    sql("INSERT OR REPLACE INTO files VALUES ('report')")
    os.replace("report.new", "report")
    return 200, "stored"


def files() -> Reply:
    return 200, {name: Path(name).exists() for (name,) in sql("SELECT name FROM files")}


sql("CREATE TABLE IF NOT EXISTS files (name PRIMARY KEY)")
serve(upload, files)
