# No policy restarts a service that an operator has killed or stopped.
services:
  killed:
    command: &report [trap exit TERM; whether "was asked" has "steps:" go; begin; idle]
    restart: always
  stopped:
    command: *report
    restart: always
x-steps:
  - "await killed: start 1"
  - "await stopped: start 1"
  - kill killed
  - stop stopped
  - sleep 3
  - say go
  - start killed
  - start stopped
  - "await killed: start 2"
  - "await stopped: start 2"
