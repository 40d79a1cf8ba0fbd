# A plain dependency need not be healthy: this one is only once its dependent runs.
services:
  primary:
    command: [begin; idle]
    healthcheck: {test: test -e /shared/standby.times, interval: 1s, retries: 100}
  standby:
    command: [begin; idle]
    depends_on: [primary]
x-steps:
  - "await primary: start 1"
  - "await standby: start 1"
