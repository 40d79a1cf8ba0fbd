# These policies restart a service after any exit.
services:
  always:
    command: &twice [begin; starts 3 && idle; sleep 1; starts 2]
    restart: always
  unless-stopped:
    command: *twice
    restart: unless-stopped
x-steps:
  - "await always: start 3"
  - "await unless-stopped: start 3"
