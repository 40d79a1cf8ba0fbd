# After `retries` failures the dependent never starts, although one more probe would succeed.
services:
  db:
    command: [begin; idle]
    healthcheck:
      test: [CMD, sh, /shared/probe.sh, tick probe; reached probe 3]
      interval: 8s
      retries: 2
  web:
    command: [begin; idle]
    depends_on: {db: {condition: service_healthy}}
