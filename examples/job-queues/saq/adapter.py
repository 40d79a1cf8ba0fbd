"""SAQ on Redis, with retries, and with a sweep for stuck jobs every 10 s."""

import asyncio
import os

import jobs
from saq import Queue, Status
from saq.types import Context

queue = Queue.from_url(os.environ["REDIS_URL"])


async def work(context: Context, *, spec: jobs.Job) -> None:
    await jobs.run_async(spec)


settings = {"queue": queue, "functions": [("job", work)], "concurrency": 2, "timers": {"sweep": 10}}


async def enqueue(job: jobs.Job) -> None:
    await queue.enqueue("job", spec=job, retries=20, retry_delay=1, timeout=5)


async def failed() -> list[int]:
    found = queue.iter_jobs([Status.FAILED, Status.ABORTED])
    return [job.kwargs["spec"]["id"] async for job in found if job.kwargs]


if __name__ == "__main__":
    asyncio.run(jobs.serve_async(enqueue, failed))
