"""Celery on Redis, with the settings that its documentation gives for at-least-once delivery."""

import os

import jobs
from celery import Celery

app = Celery("adapter", broker=os.environ["REDIS_URL"])  # type: ignore[no-untyped-call]
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=1,
    broker_connection_max_retries=None,
    broker_transport_options={
        "visibility_timeout": 10,
        "unacked_restore_interval": 5,
        "unacked_restore_throttle": 1,
        "unacked_mutex_expire": 10,
        "health_check_interval": 10,
        "socket_timeout": 5,
        "socket_connect_timeout": 5,
    },
)
task = app.task(  # type: ignore[no-untyped-call]
    jobs.run, name="job", autoretry_for=[Exception], default_retry_delay=1
)

if __name__ == "__main__":
    jobs.serve(lambda job: task.apply_async([job], countdown=job["delay"] or None))
