# Failures in the start period do not count, and its probes are 5 s apart by default.
services:
  db:
    command: [idle]
    healthcheck:
      test: [CMD, sh, /shared/probe.sh, tick probe; reached probe 3]
      interval: 1s
      start_period: 2m
      retries: 1
  web:
    command: [whether "probes are 5 s apart" gap probe 2 4.9; say done; idle]
    depends_on: {db: {condition: service_healthy}}
x-steps:
  - "await web: done"
