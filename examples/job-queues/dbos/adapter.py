"""DBOS with a queue, a workflow of one step for each job, and the job's id as the workflow's id."""

import os
import sys
import threading

import jobs
from dbos import DBOS, DBOSClient

URL = os.environ["DATABASE_URL"]
step = DBOS.step(retries_allowed=True)(jobs.run)


@DBOS.workflow(name="job")
def workflow(job: jobs.Job) -> None:
    step(job)


def enqueue(job: jobs.Job) -> None:
    client.enqueue(
        {
            "workflow_name": "job",
            "queue_name": "jobs",
            "workflow_id": str(job["id"]),
            "delay_seconds": job["delay"],
        },
        job,
    )


if sys.argv[1] == "worker":
    level = os.environ.get("LOG_LEVEL", "INFO")
    # Without a key for Conductor or an OTLP endpoint, it connects only to the database.
    DBOS(config={"name": "jobs", "system_database_url": URL, "log_level": level})
    DBOS.launch()
    DBOS.register_queue("jobs")
    print("Taking jobs", flush=True)
    threading.Event().wait()
else:
    client = DBOSClient(system_database_url=URL)
    jobs.serve(enqueue)
