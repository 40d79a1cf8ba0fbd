"""Appends a row for each number to a Delta table."""

from arro3.core import Array, DataType, Table
from deltalake import DeltaTable, Field, QueryBuilder, Schema, write_deltalake
from deltalake.exceptions import CommitFailedError
from workload import main

URL = "s3://bucket/table"


def create() -> None:
    DeltaTable.create(URL, Schema([Field("number", "long")]))


def add(number: int) -> None:
    row = Table.from_pydict({"number": Array([number], DataType.int64())})
    write_deltalake(URL, row, mode="append")


def read() -> list[int]:
    rows = QueryBuilder().register("t", DeltaTable(URL)).execute("SELECT number FROM t").read_all()
    return list(rows["number"].to_pylist()) if rows.num_rows else []


main(create, add, read, refusal=(CommitFailedError,))
