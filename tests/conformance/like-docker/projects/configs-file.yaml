# A config with `file` is a read-only bind mount, so its `mode` and `uid` have no effect.
services:
  web:
    command:
      - whether "is executable" test -x /config;
        whether "has the uid" test $$(stat -c %u /config) = 4321;
        whether "is writable" touch /config; say done; idle
    configs: [{source: text, target: /config, uid: "4321", mode: 0755}]
configs:
  text: {file: ./compose.yaml}
x-steps:
  - "await web: done"
