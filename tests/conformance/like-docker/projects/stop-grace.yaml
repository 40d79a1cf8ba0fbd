# SIGKILL follows the grace period.
services:
  web:
    command: [trap "say SIGTERM; sleep 1; say after 1 s; sleep 8; say after 9 s" TERM; begin; idle]
    stop_grace_period: 4s
x-steps:
  - "await web: start 1"
  - restart web
  - "await web: start 2"
