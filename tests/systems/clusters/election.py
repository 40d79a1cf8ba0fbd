"""A log on three members, whose leader is elected as in Raft. It answers `add N` and `read`.

The leader sends its whole log to the others. The bug is that a voter compares only the lengths of
two logs, and not their last terms.
"""

import json
import random
import time
from threading import Lock, Thread

from member import BUG, INDEX, ask, load, save, serve

PEERS = [index for index in (1, 2, 3) if index != INDEX]

lock = Lock()
term: int
vote: int
# Each entry is a term and a number. That of an entry without data is 0.
log: list[list[int]]
term, vote, log = json.loads(load("state") or "[0, 0, [[0, 0]]]")
is_leader = False
heard_at = time.monotonic()


def persist() -> None:
    save("state", json.dumps([term, vote, log]))


def rank(entries: list[list[int]]) -> list[int]:
    return [len(entries)] if BUG == "compares lengths" else [entries[-1][0], len(entries)]


def receive(verb: str, their_term: int, sender: int, entries: list[list[int]]) -> str:
    global term, vote, log, is_leader, heard_at
    with lock:
        before = [term, vote, log]
        if their_term > term:
            term, vote, is_leader = their_term, 0, False

        is_accepted = their_term == term
        if verb == "vote":
            is_accepted &= vote in (0, sender) and rank(entries) >= rank(log)
            vote = sender if is_accepted else vote
        # A message that was overtaken must not shorten the log.
        elif is_accepted and log[: len(entries)] != entries:
            log = entries

        if before != [term, vote, log]:
            persist()
        if is_accepted:
            heard_at = time.monotonic()
        return "yes" if is_accepted else str(term)


def broadcast(verb: str, own_term: int, entries: list[list[int]]) -> bool:
    """Sends a message to both peers, and returns whether one has accepted it."""
    global term, vote, is_leader
    message = json.dumps([own_term, INDEX, entries], separators=(",", ":"))
    is_accepted = False

    for peer in PEERS:
        try:
            reply = ask(peer, f"{verb} {message}")
        except OSError:
            continue
        with lock:
            is_accepted |= reply == "yes"
            if reply != "yes" and int(reply) > term:
                term, vote, is_leader = int(reply), 0, False
                persist()
    return is_accepted


def commit(number: int) -> list[list[int]]:
    global log
    with lock:
        if not is_leader:
            raise OSError("not the leader")
        log = [*log, [term, number]]
        persist()
        own_term, entries = term, log

    if not broadcast("append", own_term, entries):
        raise OSError("no quorum")
    return entries


def answer(verb: str, value: str = "0") -> str:
    if verb in ("vote", "append"):
        return receive(verb, *json.loads(value))
    entries = commit(int(value))
    return "ok" if verb == "add" else " ".join(str(number) for _, number in entries if number)


def keep_time() -> None:
    global term, vote, is_leader, heard_at
    while True:
        time.sleep(0.5 if is_leader else random.uniform(0.5, 2))
        with lock:
            verb = "append" if is_leader else "vote"
            if verb == "vote" and time.monotonic() - heard_at < 3:
                continue
            if verb == "vote":
                term, vote, heard_at = term + 1, INDEX, time.monotonic()
                persist()
            own_term, entries = term, log

        if broadcast(verb, own_term, entries) and verb == "vote":
            with lock:
                is_leader = term == own_term


Thread(target=keep_time).start()
serve(answer)
