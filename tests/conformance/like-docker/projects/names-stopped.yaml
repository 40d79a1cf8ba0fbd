# A container has no address while it is down.
services:
  db:
    command: [trap exit TERM; begin; idle]
  task:
    command: ["true"]
  web:
    command:
      - for it in killed started stopped; do
        await "steps:" $$it; show "addresses of db" records db; say was $$it; done;
        show "addresses of task" records task; say done; idle
    depends_on: {task: {condition: service_completed_successfully}}
x-steps:
  - "await db: start 1"
  - kill db
  - sleep 1
  - say killed
  - "await web: was killed"
  - start db
  - "await db: start 2"
  - say started
  - "await web: was started"
  - stop db
  - sleep 1
  - say stopped
  - "await web: done"
  - start db
  - "await db: start 3"
