# A stop sends the service's own signal, and its exit status does not matter.
services:
  web:
    command: [trap "say SIGTERM; exit" TERM; trap "say SIGUSR1; exit 7" USR1; begin; idle]
    stop_signal: SIGUSR1
x-steps:
  - "await web: start 1"
  - restart web
  - "await web: start 2"
