"""Replaces a file of jobs at each change. A restart forgets the jobs that were already claimed."""

import os
import threading
import time

from web import Reply, serve, spawn

lock = threading.Lock()


def load() -> list[str]:
    if not os.path.exists("jobs"):
        return []
    with open("jobs") as file:
        return file.read().split()


def save(states: list[str]) -> None:
    with open("jobs.new", "w") as file:
        file.write(" ".join(states))
    os.rename("jobs.new", "jobs")


def work() -> None:
    time.sleep(0.3)
    with lock:
        states = load()
        for index, state in enumerate(states):
            if state == "new" or (state == "claimed" and os.environ["BUG"] == "no"):
                states[index] = "claimed"
                save(states)
                states[index] = "done"
                save(states)


def order() -> Reply:
    with lock:
        save([*load(), "new"])
    spawn(work)
    return 200, "accepted"


def jobs() -> Reply:
    return 200, load()


spawn(work)
serve(order, jobs)
