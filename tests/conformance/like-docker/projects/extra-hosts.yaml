# `extra_hosts` applies to one service, and comes before the name server.
services:
  db:
    command: [show own.test ask own.test; serve]
  web:
    command:
      - serve & await "web:" listens; await "db:" listens;
        show own.test ask own.test; show db ask db;
        show hosts grep own.test /etc/hosts; say done; idle
    extra_hosts: ["own.test:127.0.0.1", "db=127.0.0.1"]
x-steps:
  - "await web: done"
