# `start_interval` replaces the interval until the first success.
services:
  db:
    command: [idle]
    healthcheck:
      test: [CMD, sh, /shared/probe.sh, tick probe; reached probe 3]
      interval: 2m
      start_period: 2m
      start_interval: 1s
  web:
    command:
      - whether "probes are 1 s apart" gap probe 1 0.9 60;
        sleep 3; show probes count probe; say done; idle
    depends_on: {db: {condition: service_healthy}}
x-steps:
  - "await web: done"
