"""Two threads add to a counter. One must lose the interpreter's lock between its read and write."""

import sys
import threading

count = 0


def plus_one(number: int) -> int:
    return number + 1


def add() -> None:
    global count
    for _ in range(100):
        count = plus_one(count)


threads = [threading.Thread(target=add) for _ in range(2)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
if count != 200:
    sys.exit("an update was lost")
