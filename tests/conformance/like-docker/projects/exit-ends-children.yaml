# A container's processes end with its first one.
services:
  task:
    command: ["(sleep 5; say the child went on) & begin"]
  web:
    command: [idle]
x-steps:
  - "await task: start 1"
  - sleep 7
