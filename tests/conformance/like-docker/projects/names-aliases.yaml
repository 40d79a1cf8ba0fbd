# Aliases, links, `hostname` and `container_name` are names too. Services can share an alias.
# PROJECT-SERVICE-1 resolves for this linked service, despite its `container_name`.
services:
  db:
    command: [show hostname hostname; serve]
    container_name: like-docker-store
    hostname: primary
    networks: {default: {aliases: [db.example.test, pool]}}
  cache:
    command: [serve]
    networks: {default: {aliases: [pool]}}
  web:
    command:
      - await "db:" listens; await "cache:" listens;
        for it in db like-docker-store primary primary.back db.example.test linked
        names-aliases-db-1; do show $$it ask $$it; done;
        show "addresses of pool" records pool; say done; idle
    links: ["db:linked"]
networks: {default: {name: back}}
x-steps:
  - "await web: done"
