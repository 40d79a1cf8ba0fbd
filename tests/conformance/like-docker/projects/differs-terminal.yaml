# Deliberate difference: Tribunal has no terminals.
services:
  web:
    command: [whether "the input is a terminal" test -t 0; say done; idle]
    tty: true
x-steps:
  - "await web: done"
