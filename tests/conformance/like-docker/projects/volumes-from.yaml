# `volumes_from` shares named and anonymous volumes, but no tmpfs. Compose drops `:ro`.
services:
  store:
    command: [for it in /named /anonymous /memory; do echo text >$$it/file; done; say done; idle]
    volumes: ["named:/named", /anonymous]
    tmpfs: [/memory]
  writer:
    command: &use
      - await "store:" done;
        for it in /named /anonymous /memory; do show $$it cat $$it/file; done;
        whether writes touch /named/new; say done; idle
    volumes_from: [store]
  reader:
    command: *use
    volumes_from: ["store:ro"]
volumes: {named: {}}
x-steps:
  - "await writer: done"
  - "await reader: done"
