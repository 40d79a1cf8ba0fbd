"""Charges in a job, which is delivered again unless it is removed in time."""

import os
import threading
import time

from web import Redis, Reply, number, redis, serve, spawn

VISIBILITY_TIMEOUT = 60
has_work = threading.Event()


def run_due_jobs(db: Redis) -> None:
    for job in db.call("ZRANGEBYSCORE", "jobs", 0, time.time()).split():
        db.call("ZADD", "jobs", time.time() + VISIBILITY_TIMEOUT, job)
        db.call("INCRBY", "charged", 10)
        db.call("ZREM", "jobs", job)


def work() -> None:
    while True:
        has_work.clear()
        try:
            run_due_jobs(Redis())
        except OSError as error:
            print(error)
        has_work.wait(20)


def pay() -> Reply:
    redis("ZADD", "jobs", 0, os.urandom(16).hex())
    has_work.set()
    return 202, {}


def payments() -> Reply:
    return 200, {"charged": number("charged")}


spawn(work)
serve(pay, payments)
