# Process 1 ignores SIGTERM without a handler, so a stop takes 10 s. Its child gets no signal.
services:
  web:
    command:
      - (trap "say the child got SIGTERM" TERM;
        begin; starts 2 && whether "the stop took 10 s" gap web 1 10 && say done; idle) &
        exec sleep 9999
x-steps:
  - "await web: start 1"
  - restart web
  - "await web: done"
