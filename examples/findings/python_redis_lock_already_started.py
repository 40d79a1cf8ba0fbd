"""After one renewal has failed, a Lock of python-redis-lock can never be acquired again."""

import signal
import time

from lock_users import User
from loopback import expect, stack_of, wait_for

with stack_of("locks/python-redis-lock") as stack:
    redis, port = stack.redis()
    env = {"LEASE": "3", "REDIS_URL": f"redis://127.0.0.1:{port}"}
    user = User(stack, "python adapter.py", **env)
    expect(user.acquires(), "A acquires the lock")
    user.ask("release")
    expect(user.acquires(), "control: it can acquire the same Lock again")
    redis.signal(signal.SIGSTOP)
    time.sleep(4)
    redis.signal(signal.SIGCONT)
    has_died = wait_for(lambda: "NotAcquired" in user.log.read_text())
    expect(has_died, "Redis pauses for longer than the lease, and the renewal thread dies")
    user.ask("release")
    expect(not user.acquires(15), "BUG: A cannot acquire the lock for five leases")
    expect("Already" in user.error and "AlreadyStarted" in user.log.read_text(), user.error)
