"""arq, with the job's id as its unique id, and with retries."""

import asyncio
import os

import jobs
from arq import Retry, create_pool
from arq.connections import RedisSettings

REDIS = RedisSettings.from_dsn(os.environ["REDIS_URL"])


async def work(context: object, job: jobs.Job) -> None:
    try:
        await jobs.run_async(job)
    except RuntimeError as error:
        raise Retry(defer=1) from error


settings = {"functions": [work], "redis_settings": REDIS, "job_timeout": 5, "max_tries": 50}


async def main() -> None:
    pool = await create_pool(REDIS)
    # `enqueue_job` returns None if a job with this id exists already, which is a success too.
    await jobs.serve_async(
        lambda job: pool.enqueue_job("work", job, _job_id=str(job["id"]), _defer_by=job["delay"])
    )


if __name__ == "__main__":
    asyncio.run(main())
