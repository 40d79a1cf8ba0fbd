# A dependent outlives its dependency.
services:
  db:
    command: [begin; idle]
  web:
    command: [begin; idle]
    depends_on: [db]
x-steps:
  - "await db: start 1"
  - "await web: start 1"
  - kill db
  - sleep 1
  - start db
  - "await db: start 2"
  - sleep 1
