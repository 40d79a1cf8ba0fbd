# Tasks on which nothing depends may end, at once or later.
services:
  quick:
    command: [begin]
  slow:
    command: [begin; sleep 4; say done]
    restart: "no"
  web:
    command: [begin; idle]
x-steps:
  - "await slow: done"
  - sleep 2
