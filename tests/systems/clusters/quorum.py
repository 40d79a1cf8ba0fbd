"""A set on three members, without a leader. `add N` and `read` each use a member and one peer.

`$BUG` names its planted bug, unless `$FIXED` is 1.
"""

import os
import sys
import time
from binascii import crc32
from threading import Event, Lock, Thread

from member import BUG, DIRECTORY, INDEX, ask, load, save, serve

PEERS = [INDEX % 3 + 1, (INDEX + 1) % 3 + 1]

lock = Lock()
numbers: set[str] = set()
is_complete = Event()


def store(new: list[str]) -> None:
    global numbers
    if is_complete.is_set() and numbers.issuperset(new):
        return
    with lock:
        text = " ".join(sorted(numbers.union(new)))
        save("numbers", f"{text}|{crc32(text.encode()):x}")
        numbers = numbers.union(new)


def is_disk_stalled() -> bool:
    """Waits up to 5 s for a sync. It counts ticks, so a pause of the process does not count."""
    flusher = Thread(target=os.fsync, args=[DIRECTORY])
    flusher.start()
    for _ in range(50):
        flusher.join(0.1)
        if not flusher.is_alive():
            return False
    return True


def is_reachable(peer: int) -> bool:
    try:
        return ask(peer, "ping") == "ok"
    except OSError:
        return False


def add(number: str) -> None:
    if "WATCHDOG" in os.environ and is_disk_stalled():
        if BUG == "gives up on syncs":
            return
        raise OSError("the disk is stalled")

    store([number])
    if BUG == "keeps one copy":
        return
    try:
        ask(PEERS[0], f"store {number}")
    except OSError:
        ask(PEERS[1], f"substitute {number}")


def read() -> str:
    """Merges with a peer until both have stored the same numbers. That makes reads linearizable."""
    while True:
        request = " ".join(["merge", *sorted(numbers)])
        try:
            merged = ask(PEERS[0], request)
        except OSError:
            merged = ask(PEERS[1], request)

        store(merged.split())
        if numbers == set(merged.split()):
            return merged


def gather() -> str:
    """Reads from every member that is up, so one copy is enough while its member comes back."""
    found = set(numbers)
    for peer in filter(is_reachable, PEERS):
        found.update(ask(peer, "dump").split())
    return " ".join(sorted(found))


def glance() -> str:
    """Reads from a majority, but does not copy a number that only one member has."""
    try:
        theirs = ask(PEERS[0], "dump")
    except OSError:
        theirs = ask(PEERS[1], "dump")
    return " ".join(sorted(numbers.union(theirs.split())))


def answer(verb: str, *arguments: str) -> str:
    if verb != "dump" and not is_complete.is_set():
        raise OSError("recovering")
    if verb == "read" and BUG == "does not write back":
        return glance()
    if verb == "read":
        return gather() if BUG == "keeps one copy" else read()

    if verb == "add":
        add(*arguments)
    elif verb == "substitute" and BUG == "trusts its own links" and is_reachable(PEERS[1]):
        return "ok"
    elif arguments:
        store(list(arguments))
    return " ".join(sorted(numbers)) if verb in ("dump", "merge") else "ok"


def recover() -> None:
    """Copies the numbers of both peers, because either may have the only other copy of one."""
    while not is_complete.is_set():
        try:
            store([number for peer in PEERS for number in ask(peer, "dump").split()])
            is_complete.set()
        except OSError:
            time.sleep(0.5)


def check_boot() -> None:
    """Refuses to start after a reboot, whatever is on the disk. Its log is never synced."""
    with open("/proc/sys/kernel/random/boot_id") as file:
        boot = file.read().strip()
    if load("boot") not in (None, boot):
        sys.exit("the lock is from another boot")

    save("boot", boot)
    with open("log", "a") as log:
        log.write("started\n")


def check_last_shutdown() -> None:
    """Makes the members in `$FRAGILE` refuse to start if an unsynced write of theirs is gone."""
    if str(INDEX) not in os.environ.get("FRAGILE", "").split():
        return
    if load("marker") not in (None, "started"):
        while "HANGS" in os.environ:
            time.sleep(3600)
        sys.exit("the marker is torn")

    save("marker", "")
    with open("marker", "w") as marker:
        marker.write("started")


if BUG == "keeps its lock" and INDEX == 1:
    check_boot()
check_last_shutdown()
saved = load("numbers")
if saved is None and BUG == "starts empty":
    is_complete.set()
elif saved is not None:
    text, _, checksum = saved.partition("|")
    if checksum == f"{crc32(text.encode()):x}" or BUG == "has no checksum":
        numbers = {number for number in text.split() if number.isdecimal()}
        is_complete.set()

Thread(target=recover).start()
serve(answer)
