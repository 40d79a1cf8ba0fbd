# Compose accepts names that Tribunal also has a use for.
services:
  test:
    command: [serve]
  client-1:
    command: [serve]
  "123":
    command: [begin; idle]
  my_db.v2:
    command: [serve]
  web:
    command:
      - for it in test client-1 my_db.v2; do await "$$it:" listens; show $$it ask $$it; done;
        await "123:" start 1; show "addresses of 123" records 123; say done; idle
x-steps:
  - "await web: done"
  - kill 123
  - start 123
  - "await 123: start 2"
