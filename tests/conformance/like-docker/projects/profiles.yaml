# Only the profiles that `.env` enables start.
services:
  web:
    command: [show "addresses of debugger" records debugger; begin; idle]
  metrics:
    command: [begin; idle]
    profiles: [monitoring]
  debugger:
    command: [begin; idle]
    profiles: [debug]
x-steps:
  - "await web: start 1"
  - "await metrics: start 1"
  - sleep 2
