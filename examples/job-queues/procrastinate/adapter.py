"""Procrastinate with locks, and with the documented task that retries stalled jobs."""

import asyncio
import os

import jobs
from procrastinate import App, PsycopgConnector, RetryStrategy

app = App(connector=PsycopgConnector(conninfo=os.environ["DATABASE_URL"], min_size=1, max_size=2))
task = app.task(name="job", retry=RetryStrategy(wait=1))(jobs.run_async)


# The sixth field is the second.
@app.periodic(cron="* * * * * */15")
@app.task(name="retry_stalled_jobs", queueing_lock="retry_stalled_jobs")
async def retry_stalled_jobs(timestamp: int) -> None:
    for job in await app.job_manager.get_stalled_jobs():
        await app.job_manager.retry_job(job)


async def enqueue(job: jobs.Job) -> None:
    deferrer = task.configure(lock=job["key"], schedule_in={"seconds": job["delay"]})
    await deferrer.defer_async(job=job)  # type: ignore[arg-type]


async def main() -> None:
    async with app.open_async():
        await app.schema_manager.apply_schema_async()
        await jobs.serve_async(enqueue)


if __name__ == "__main__":
    asyncio.run(main())
