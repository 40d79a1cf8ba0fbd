"""Appends a row for each number to a Lance dataset."""

import lance
import pyarrow
from workload import main

URL = "s3://bucket/table"
SCHEMA = pyarrow.schema([("number", pyarrow.int64())])


def create() -> None:
    lance.write_dataset(SCHEMA.empty_table(), URL)


def add(number: int) -> None:
    lance.write_dataset(pyarrow.table({"number": [number]}, SCHEMA), URL, mode="append")


def read() -> list[int]:
    return list(lance.dataset(URL).to_table()["number"].to_pylist())


main(create, add, read)
