# A dependent waits while its job is tried again.
services:
  migrate:
    command: [begin; sleep 1; starts 3]
    restart: on-failure
  web:
    command: [show attempts count migrate; say done; idle]
    depends_on: {migrate: {condition: service_completed_successfully}}
x-steps:
  - "await web: done"
