# A job's restart policy limits its attempts.
services:
  migrate:
    command: [begin; sleep 1; exit 3]
    restart: on-failure:2
  web:
    command: [begin; idle]
    depends_on: {migrate: {condition: service_completed_successfully}}
