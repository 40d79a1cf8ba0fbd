# The root and volumes survive an exit, a kill and a stop. Memory does not.
services:
  web:
    command:
      - for it in /etc /named /anonymous /memory /dev/shm; do
        echo x >>$$it/starts; show $$it grep -c x $$it/starts; done;
        trap exit TERM; begin; starts 2 && idle
    restart: on-failure
    volumes: ["named:/named", /anonymous]
    tmpfs: [/memory]
volumes: {named: {}}
x-steps:
  - "await web: start 2"
  - kill web
  - start web
  - "await web: start 3"
  - restart web
  - "await web: start 4"
