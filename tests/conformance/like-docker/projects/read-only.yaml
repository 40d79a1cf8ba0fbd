# A read-only root leaves mounts as they are.
services:
  web:
    command:
      - for it in /etc /data /frozen /memory /dev/shm; do whether "writes $$it" touch $$it/x; done;
        say done; idle
    read_only: true
    volumes: [/data, "frozen:/frozen:ro"]
    tmpfs: [/memory]
volumes: {frozen: {}}
x-steps:
  - "await web: done"
