"""RQ with one queue, which lets a worker use the reliable queue pattern, and with retries."""

import os
from datetime import timedelta

import jobs
from redis import Redis
from rq import Queue, Retry

queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))
retry = Retry(max=20, interval=int(os.environ.get("RETRY_INTERVAL", "1")))


def enqueue(job: jobs.Job) -> None:
    if job["delay"]:
        queue.enqueue_in(timedelta(seconds=job["delay"]), jobs.run, job, retry=retry)
    else:
        queue.enqueue(jobs.run, job, retry=retry)


def failed() -> list[int]:
    found = map(queue.fetch_job, queue.failed_job_registry.get_job_ids())
    return [job.args[0]["id"] for job in found if job]


jobs.serve(enqueue, failed)
