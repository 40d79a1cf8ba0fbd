"""The workload and the check for any job queue.

Usage: workload.py client | final

It asks the machine `app` to enqueue jobs, and reads what the workers have done from the ledger.
`tribunal.toml` configures it with these variables:

WORKERS   the workers' host names, separated by spaces
PATIENCE  the seconds in which the queue must recover after the faults
PROMISES  what the library promises besides running every job:
          once       no job finishes twice
          unique     the same, even if it is enqueued twice
          exclusive  jobs with the same key never overlap
"""

import itertools
import json
import os
import random
import socket
import sys
import time

import jobs
from jobs import Job

# Probes are jobs that show whether the workers still work. They have no key.
FIRST_PROBE = 1_000_000
PROMISES = set(os.environ.get("PROMISES", "").split())
if unknown := PROMISES - {"once", "unique", "exclusive"}:
    sys.exit(f"unknown PROMISES: {unknown}")


def append(path: str, entry: object) -> None:
    with open(path, "a") as file:
        file.write(json.dumps(entry) + "\n")


def record(**entry: object) -> None:
    append(os.environ["TRIBUNAL_HISTORY"], entry)


def check(condition: bool, message: str, details: object, type: str = "always") -> None:
    """Makes an assertion, in the format of Antithesis's SDKs."""
    kind = {"assert_type": type, "display_type": type.title(), "hit": True, "must_hit": True}
    entry = {"id": message, "message": message, "condition": condition, "details": details}
    path = os.path.join(os.environ["ANTITHESIS_OUTPUT_DIR"], "sdk.jsonl")
    append(path, {"antithesis_assert": kind | entry})


def ask(request: object) -> str:
    """Returns the app's answer, or the error that has prevented one."""
    try:
        with socket.create_connection(("app", int(jobs.PORT)), timeout=5) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return connection.makefile().readline().strip() or "no answer"
    except OSError as error:
        return repr(error)


def finished() -> list[int]:
    return [event["job"] for event in jobs.ledger() if event["event"] == "finish"]


def client() -> None:
    for line in open(os.environ["TRIBUNAL_PLAN"]):
        number, seed = map(int, line.split())
        rng = random.Random(seed)
        job = Job(
            id=number,
            key=rng.choice(["a", "a", "b"]),
            seconds=rng.choice([0.01, 0.01, 0.1, 1]),
            delay=rng.choice([0, 0, 0, 1]),
            fails_once=rng.random() < 0.25,
        )
        record(type="invoke", f="add", value=number)
        answers = [ask(job) for _ in range(2 if "unique" in PROMISES else 1)]
        if "ok" not in answers:
            record(type="info", f="add", value=number, error=answers[-1])
            continue
        jobs.log("acknowledge", job)
        # Faults are aimed at operations, so most operations last until their job has run.
        for _ in range(rng.choice([0, 60, 60])):
            if number not in finished():
                time.sleep(0.05)
        record(type="ok", f="add", value=number)


def idle_workers() -> set[str]:
    """Returns the workers that have not started a probe."""
    busy = {it["host"] for it in jobs.ledger() if it["event"] == "start" and it["key"] is None}
    return set(os.environ["WORKERS"].split()) - busy


def unfinished() -> set[int]:
    return {it["job"] for it in jobs.ledger() if it["event"] == "acknowledge"} - set(finished())


def latest_events(of: set[int]) -> dict[int, str]:
    """Returns how far each of these jobs has come."""
    events = [it for it in jobs.ledger() if it["job"] in of and it["event"] != "acknowledge"]
    return dict.fromkeys(of, "acknowledge") | {it["job"]: it["event"] for it in events}


def overlaps() -> list[list[int]]:
    """Returns the pairs of jobs in which the second started while the first had the same key."""
    events, pairs = jobs.ledger(), []
    starts = {it["run"]: at for at, it in enumerate(events) if it["event"] == "start"}
    for at, end in enumerate(events):
        if end["event"] in ("finish", "fail") and end["key"] is not None:
            during = events[starts[end["run"]] + 1 : at]
            others = [it for it in during if it["event"] == "start" and it["key"] == end["key"]]
            pairs += [[end["job"], other["job"]] for other in others]
    return pairs


def final() -> None:
    start, probes, next_probe = time.monotonic(), itertools.count(FIRST_PROBE), 0.0
    answer, given_up = "ok", set[int]()
    while (waited := time.monotonic() - start) < float(os.environ["PATIENCE"]):
        if idle_workers() and waited >= next_probe:
            # Each probe keeps a worker busy, so that the others have to take one.
            for _ in range(2 * len(os.environ["WORKERS"].split())):
                answer = ask(Job(id=next(probes), key=None, seconds=1, delay=0, fails_once=False))
            next_probe = 1.5 * waited + 3
        if not idle_workers() and unfinished():
            failed = ask("failed")
            given_up = set(json.loads(failed)) if failed.startswith("[") else given_up
        if not idle_workers() and unfinished() <= given_up:
            break
        time.sleep(0.25 + waited / 10)

    check(answer == "ok" or not idle_workers(), "the app can enqueue again", answer)
    check(not idle_workers(), "every worker takes jobs again", sorted(idle_workers()))
    # Each way to lose a job has its own signature, so that `ignore` and shrinking keep them apart.
    lost = latest_events(unfinished() - given_up)
    for event, promise in [
        ("fail", "a job that has failed is retried"),
        ("start", "a job that was interrupted runs again"),
        ("acknowledge", "an acknowledged job starts"),
    ]:
        check(event not in lost.values(), promise, sorted(it for it in lost if lost[it] == event))
    if "exclusive" in PROMISES:
        check(not overlaps(), "jobs with the same key never overlap", overlaps())
    # A queue that refuses every job, or gives up on all, would pass the other checks.
    check(any(job < FIRST_PROBE for job in finished()), "a job finishes", {}, "sometimes")
    # The checker rejects an element that is listed twice.
    done = finished() if PROMISES & {"once", "unique"} else list(set(finished()))
    done += given_up - set(done)
    record(type="invoke", f="read")
    record(type="ok", f="read", value=sorted(job for job in done if job < FIRST_PROBE))


client() if sys.argv[1] == "client" else final()
