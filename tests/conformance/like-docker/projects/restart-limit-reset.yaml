# An operator's start resets the count of restarts.
services:
  worker:
    command: ["begin; case $$(count worker) in 3 | 6) idle ;; esac; exit 3"]
    restart: on-failure:2
x-steps:
  - "await worker: start 3"
  - kill worker
  - start worker
  - "await worker: start 6"
