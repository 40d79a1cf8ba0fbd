# The limit counts restarts, and a long run does not reset it.
services:
  worker:
    command: ["begin; await steps: go; starts 2 && ! starts 3 && sleep 11; exit 3"]
    restart: on-failure:2
x-steps:
  - say go
  - "await worker: start 3"
  - sleep 8
