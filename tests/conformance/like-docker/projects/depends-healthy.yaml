# A dependent starts after the first successful probe.
services:
  db:
    command: [sleep 3; tick loaded; idle]
    healthcheck: {test: test -e /shared/loaded.times, interval: 1s, retries: 100}
  web:
    command: [whether "db has loaded" reached loaded 1; say done; idle]
    depends_on: {db: {condition: service_healthy}}
x-steps:
  - "await web: done"
