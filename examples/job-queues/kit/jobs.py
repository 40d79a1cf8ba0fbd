"""The kit's side of an adapter in Python: the job itself, and the app that enqueues it."""

import json
import os
import socketserver
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Literal, TypedDict

HOST, PORT = os.environ.get("APP_ADDRESS", "0.0.0.0:7000").split(":")
# All machines share /tmp. `allow_unchecked` keeps faults off this file.
LEDGER = os.environ.get("LEDGER", "/tmp/ledger")


class Job(TypedDict):
    id: int
    # Jobs with the same key must not overlap, if the library promises that.
    key: str | None
    # How long it runs.
    seconds: float
    # The seconds for which the library should hold it back. An adapter may ignore that.
    delay: int
    # Whether its first attempt raises an error. The library must retry it.
    fails_once: bool


Kind = Literal["acknowledge", "start", "fail", "finish"]


class Event(TypedDict):
    event: Kind
    job: int
    key: str | None
    host: str
    run: str


def ledger() -> list[Event]:
    return [json.loads(line) for line in open(LEDGER)] if os.path.exists(LEDGER) else []


def log(kind: Kind, job: Job, run: str = "") -> None:
    host = os.environ.get("TRIBUNAL_MACHINE", "")
    event = Event(event=kind, job=job["id"], key=job["key"], host=host, run=run)
    with open(LEDGER, "a") as file:
        file.write(json.dumps(event) + "\n")
    os.write(1, f"{kind} job {job['id']}\n".encode())


def _start(job: Job) -> str:
    log("start", job, run := os.urandom(8).hex())
    return run


def _end(job: Job, run: str) -> None:
    has_failed = any(it["event"] == "fail" and it["job"] == job["id"] for it in ledger())
    if job["fails_once"] and not has_failed:
        log("fail", job, run)
        raise RuntimeError(f"the first attempt of job {job['id']} fails")
    log("finish", job, run)


def run(job: Job) -> None:
    """Does a job's work."""
    attempt = _start(job)
    time.sleep(job["seconds"])
    _end(job, attempt)


async def run_async(job: Job) -> None:
    """Does a job's work without blocking the event loop."""
    import asyncio

    attempt = _start(job)
    await asyncio.sleep(job["seconds"])
    _end(job, attempt)


def serve(enqueue: Callable[[Job], object], failed: Callable[[], Iterable[int]] = list) -> None:
    """Runs the app. `failed` returns the jobs that the library has given up on and reports."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            if not (line := self.rfile.readline()):
                return
            try:
                if (request := json.loads(line)) == "failed":
                    answer = json.dumps(list(failed()))
                else:
                    enqueue(request)
                    answer = "ok"
            except Exception as error:
                answer = repr(error)
            self.wfile.write(answer.encode() + b"\n")

    socketserver.ThreadingTCPServer((HOST, int(PORT)), Handler).serve_forever()


async def serve_async(
    enqueue: Callable[[Job], Awaitable[object]],
    failed: Callable[[], Awaitable[Iterable[int]]] | None = None,
) -> None:
    """Like `serve`, but runs both functions on the current event loop."""
    import asyncio

    loop = asyncio.get_running_loop()

    async def call(job: Job) -> None:
        await enqueue(job)

    async def list_failed() -> Iterable[int]:
        return await failed() if failed else []

    await asyncio.to_thread(
        serve,
        lambda job: asyncio.run_coroutine_threadsafe(call(job), loop).result(),
        lambda: asyncio.run_coroutine_threadsafe(list_failed(), loop).result(),
    )
