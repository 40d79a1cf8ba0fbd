"""A set on three members, without a leader. It answers `add N` and `read`.

An addition is stored on its member and on one peer. A read needs all three members, so it also
finds a number of which only one copy is left. `$BUG` names the planted bug.
"""

from threading import Lock

from member import BUG, INDEX, ask, load, save, serve

PEERS = [INDEX % 3 + 1, (INDEX + 1) % 3 + 1]

lock = Lock()
# Bug: the file has no checksum, so a flipped bit can make another number.
numbers = {word for word in (load("numbers") or "").split() if word.isdecimal()}


def store(number: str) -> None:
    global numbers
    with lock:
        if BUG != "keeps it in memory":
            save("numbers", " ".join(sorted(numbers | {number})))
        numbers = numbers | {number}


def answer(verb: str, number: str = "") -> str:
    if verb == "dump":
        return " ".join(sorted(numbers))
    if verb == "read":
        found = numbers.union(*(ask(peer, "dump").split() for peer in PEERS))
        return " ".join(sorted(found))

    store(number)
    if verb == "add":
        ask(PEERS[0], f"store {number}")
    return "ok"


serve(answer)
