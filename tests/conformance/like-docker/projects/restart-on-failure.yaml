# `on-failure` restarts a service until it succeeds.
services:
  worker:
    command: [begin; sleep 1; starts 3]
    restart: on-failure
  web:
    command: [idle]
x-steps:
  - "await worker: start 3"
  - sleep 4
