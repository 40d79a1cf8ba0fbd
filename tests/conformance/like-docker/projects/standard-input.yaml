# Either key keeps a reader of the standard input waiting.
services:
  neither:
    command: &read [begin; cat; say end of input; idle]
  open:
    command: *read
    stdin_open: true
  terminal:
    command: *read
    tty: true
  both:
    command: *read
    stdin_open: true
    tty: true
x-steps:
  - "await neither: end of input"
  - sleep 4
