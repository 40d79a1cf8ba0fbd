# A slow probe fails, although it would succeed.
services:
  db:
    command: [begin; idle]
    healthcheck: {test: [CMD, sleep, "8"], interval: 1s, timeout: 1s, retries: 2}
  web:
    command: [begin; idle]
    depends_on: {db: {condition: service_healthy}}
