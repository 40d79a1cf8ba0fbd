"""A set whose members can change. `add N` must reach them all, and `read` shows what they all have.

`$BUG` names its planted bug, unless `$FIXED` is 1.
"""

import os
from threading import RLock, Timer

from member import BUG, INDEX, ask, load, save, serve

lock = RLock()
numbers = set((load("numbers") or "").split())
members = set((load("members") or os.environ["TRIBUNAL_MEMBERS"]).split())
is_restart = load("members") is not None
is_complete = "TRIBUNAL_JOINED" not in os.environ or load("complete") is not None


def peers() -> list[int]:
    return sorted({int(member.removeprefix("db-")) for member in members} - {INDEX})


def store(*new: str) -> None:
    with lock:
        save("numbers", " ".join(sorted(numbers.union(new))))
        numbers.update(new)


def catch_up() -> None:
    """Copies the peers' numbers to a member that has joined."""
    global is_complete
    if not is_complete and BUG != "joins empty":
        store(*(number for peer in peers() for number in ask(peer, "own").split()))
        with lock:
            save("complete", "")
    is_complete = True


def compact() -> None:
    with lock:
        if BUG == "compacts in place":
            save("numbers", "")
        store(*([f"tombstone-{INDEX}"] if BUG == "leaves tombstones" else []))


def change(verb: str, member: str) -> None:
    global members
    if BUG == "stays closed" and is_restart and verb == "enter":
        raise OSError("a change is in progress")
    with lock:
        changed = members | {member} if verb == "enter" else members - {member}
        save("members", " ".join(sorted(changed)))
        members = changed


def answer(verb: str, argument: str = "") -> str:
    if verb in ("dump", "read"):
        catch_up()

    if verb in ("own", "dump"):
        return " ".join(sorted(numbers))
    if verb == "read":
        copies = [ask(peer, "dump").split() for peer in peers()]
        return " ".join(sorted(numbers.intersection(*copies)))

    if verb in ("add", "store"):
        store(argument)
    if verb == "add":
        for peer in peers():
            ask(peer, f"store {argument}")
    elif verb == "compact":
        compact()
    elif verb in ("enter", "drop"):
        change(verb, argument)
    elif verb == "retire":
        Timer(0, os._exit, [0]).start()
    return "ok"


serve(answer)
