"""Puts a key for each number into SlateDB. Opening the database fences its previous writer."""

import asyncio

from slatedb.uniffi import Db, DbBuilder, KeyRange, ObjectStore
from workload import main


async def open_database() -> Db:
    return await DbBuilder("database", ObjectStore.resolve("s3://bucket")).build()


async def create() -> None:
    database = await open_database()
    await database.shutdown()


async def add(number: int) -> None:
    database = await open_database()
    try:
        write = await database.put(str(number).encode(), b"present")
        await write.await_durable()
    finally:
        # A failed shutdown must not turn an acknowledged write into an unknown one.
        await asyncio.gather(database.shutdown(), return_exceptions=True)


async def read() -> list[int]:
    database = await open_database()
    everything = KeyRange(start=None, start_inclusive=False, end=None, end_inclusive=False)
    rows = await database.scan(everything)

    numbers = []
    while (row := await rows.next()) is not None:
        numbers.append(int(row.key))
    await database.shutdown()
    return numbers


loop = asyncio.new_event_loop()
main(
    create=lambda: loop.run_until_complete(create()),
    add=lambda number: loop.run_until_complete(add(number)),
    read=lambda: loop.run_until_complete(read()),
)
