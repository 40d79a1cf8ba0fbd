# The name server's answers to other types of queries.
services:
  db:
    command: [begin; idle]
  web:
    command:
      - await "db:" start 1;
        for it in a aaaa any mx; do show "addresses for $$it" records db $$it; done;
        whether "aaaa succeeds" nslookup -type=aaaa db; say done; idle
x-steps:
  - "await web: done"
