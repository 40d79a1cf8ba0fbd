# `max_attempts` limits restarts.
services:
  worker:
    command: ["begin; await steps: go; exit 3"]
    deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}
x-steps:
  - say go
  - "await worker: start 3"
  - sleep 8
