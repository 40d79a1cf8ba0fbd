# Without a policy, a failed service stays down.
services:
  worker:
    command: ["begin; await steps: go; say exits; exit 3"]
x-steps:
  - say go
  - "await worker: exits"
  - sleep 8
