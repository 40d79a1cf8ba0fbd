# A config with `content` gets its mode and owner.
services:
  web:
    command:
      - for it in /plain /program /owned; do show $$it stat -c "%a %u %g" $$it; done;
        show output /program; say done; idle
    configs:
      - plain
      - {source: plain, target: /program, mode: 0755}
      - {source: plain, target: /owned, uid: "1000", gid: "2000", mode: 0440}
configs:
  plain: {content: "#!/bin/sh\necho hello\n"}
x-steps:
  - "await web: done"
