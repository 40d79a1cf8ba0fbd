# The interval comes before the first probe, and after the end of each. The last retry counts.
services:
  db:
    command: [tick probe; idle]
    healthcheck:
      test: [CMD, sh, /shared/probe.sh, tick probe; sleep 1; reached probe 4]
      interval: 4s
      retries: 3
  web:
    command:
      - whether "the first probe waits" gap probe 1 2;
        whether "the second is 5 s later" gap probe 2 4.9;
        whether "the third is 5 s later" gap probe 3 4.9;
        say done; idle
    depends_on: {db: {condition: service_healthy}}
x-steps:
  - "await web: done"
