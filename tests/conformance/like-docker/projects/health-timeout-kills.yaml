# A probe that times out is killed.
services:
  db:
    command: [idle]
    healthcheck:
      test: [CMD, sh, /shared/probe.sh, "tick probe; reached probe 2 || { sleep 8; tick late; }"]
      interval: 1s
      timeout: 2s
      retries: 20
  web:
    command: [sleep 8; whether "the slow probe went on" reached late 1; say done; idle]
    depends_on: {db: {condition: service_healthy}}
x-steps:
  - "await web: done"
