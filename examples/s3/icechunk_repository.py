"""Commits a group for each number to an Icechunk repository."""

import os

import icechunk
import zarr
from workload import main

STORAGE = icechunk.s3_storage(
    bucket="bucket",
    prefix="repository",
    endpoint_url=os.environ["AWS_ENDPOINT_URL"],
    allow_http=True,
    force_path_style=True,
    from_env=True,
)


def create() -> None:
    session = icechunk.Repository.create(STORAGE).writable_session("main")
    zarr.create_group(session.store)
    session.commit("the root")


def add(number: int) -> None:
    session = icechunk.Repository.open(STORAGE).writable_session("main")
    zarr.open_group(session.store).create_group(str(number))
    session.commit(str(number))


def read() -> list[int]:
    session = icechunk.Repository.open(STORAGE).readonly_session("main")
    return [int(name) for name in zarr.open_group(session.store, mode="r").group_keys()]


main(create, add, read, refusal=(icechunk.ConflictError,))
