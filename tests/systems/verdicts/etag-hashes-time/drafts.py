"""Keeps notes in memory. A note's ETag is the hash of its text and the second of its creation."""

import hashlib
import threading
import time

from web import Reply, serve

NOTES: list[dict[str, str]] = []
LOCK = threading.Lock()


def add() -> Reply:
    with LOCK:
        etag = hashlib.sha256(f"empty {int(time.time())}".encode()).hexdigest()
        NOTES.append({"title": f"note {len(NOTES)}", "etag": etag})
        return 201, NOTES[-1]


def notes() -> Reply:
    return 200, NOTES


serve(add, notes)
