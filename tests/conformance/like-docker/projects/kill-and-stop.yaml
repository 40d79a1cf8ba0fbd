# A stop and a restart send SIGTERM, and a kill does not, even with a grace period.
services:
  web:
    command: [trap "say SIGTERM; sleep 1; say flushed; exit" TERM; begin; idle]
    stop_grace_period: 30s
x-steps:
  - "await web: start 1"
  - kill web
  - start web
  - "await web: start 2"
  - stop web
  - start web
  - "await web: start 3"
  - restart web
  - "await web: start 4"
