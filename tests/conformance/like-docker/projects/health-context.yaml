# A probe has the service's user, directory and variables.
services:
  db:
    command: [idle]
    user: "1000:2000"
    working_dir: /data
    environment: {COLOR: red}
    healthcheck:
      test: echo $$(id -u) $$(id -g) $$(pwd) $$COLOR >>/shared/context
      interval: 1s
  web:
    command: [show probe head -n 1 /shared/context; say done; idle]
    depends_on: {db: {condition: service_healthy}}
x-steps:
  - "await web: done"
