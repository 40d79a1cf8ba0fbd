# A dependency that is not required may be absent.
services:
  metrics:
    command: [begin; idle]
    profiles: [debug]
  web:
    command: [begin; idle]
    depends_on: {metrics: {condition: service_started, required: false}}
x-steps:
  - "await web: start 1"
