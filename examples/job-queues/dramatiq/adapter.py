"""Dramatiq on Redis, with short timers for the recovery of a dead worker's messages."""

import os

import dramatiq
import jobs
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(  # type: ignore[no-untyped-call]
    url=os.environ["REDIS_URL"],
    heartbeat_timeout=10_000,
    # Every command but an acknowledgement looks for dead workers, instead of one in a thousand.
    maintenance_chance=1_000_000,
)
dramatiq.set_broker(broker)
actor = dramatiq.actor(min_backoff=1000, max_backoff=2000)(jobs.run)

if __name__ == "__main__":
    jobs.serve(lambda job: actor.send_with_options(args=(job,), delay=job["delay"] * 1000 or None))
