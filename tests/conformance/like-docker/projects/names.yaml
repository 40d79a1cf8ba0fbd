# A container has its service's name and its own, each also with the network's.
name: like-docker-shop
services:
  db:
    command: [serve]
  web:
    command:
      - await "db:" listens; project=like-docker-shop;
        for it in db DB db. $$project-db-1 $$project-db-2 db.$${project}_default
        $$project-db-1.$${project}_default db.default; do show $$it ask $$it; done;
        say done; idle
x-steps:
  - "await web: done"
