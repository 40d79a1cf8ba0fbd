"""Huey on Redis. It delivers at most once, so only a graceful shutdown may stop a consumer."""

import os

import jobs
from huey.api import RedisHuey

huey = RedisHuey(url=os.environ["REDIS_URL"], results=False)  # type: ignore[no-untyped-call]
task = huey.task(retries=3, retry_delay=1)(jobs.run)  # type: ignore[no-untyped-call]

if __name__ == "__main__":
    jobs.serve(lambda job: task.schedule([job], delay=1) if job["delay"] else task(job))
