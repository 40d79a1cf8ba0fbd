# `init` forwards signals, which then also end a program without a handler.
services:
  handler:
    init: true
    command: [trap "say SIGTERM; exit" TERM; begin; idle]
  plain:
    init: true
    command: [begin; starts 2 && whether "the stop took a minute" gap plain 1 60 && say done; idle]
    stop_grace_period: 1m
  sender:
    init: true
    command: [trap "say SIGUSR1" USR1; kill -USR1 1; sleep 3; say done; idle]
x-steps:
  - "await handler: start 1"
  - "await plain: start 1"
  - restart plain
  - restart handler
  - "await handler: start 2"
  - "await plain: done"
  - "await sender: done"
