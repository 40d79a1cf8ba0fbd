# Jobs run once, in order, and to their end.
services:
  schema:
    command: [begin; sleep 2; tick finished]
  rows:
    command: [show "finished jobs" count finished; sleep 1; tick finished]
    depends_on: {schema: {condition: service_completed_successfully}}
  web:
    command: [show "finished jobs" count finished; say done; idle]
    depends_on: {rows: {condition: service_completed_successfully}}
x-steps:
  - "await web: done"
