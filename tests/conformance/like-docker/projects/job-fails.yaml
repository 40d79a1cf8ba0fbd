# A job without a restart policy is tried once, and its dependent never starts.
services:
  migrate:
    command: [begin; exit 3]
  web:
    command: [begin; idle]
    depends_on: {migrate: {condition: service_completed_successfully}}
