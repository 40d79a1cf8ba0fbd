# `deploy.restart_policy` replaces `restart`, and its `delay` has no effect.
services:
  any:
    command: [begin; starts 2 || exit 0; whether "waited a minute" gap any 1 59; say done; idle]
    restart: "no"
    deploy: {restart_policy: {condition: any, delay: 1m}}
  none:
    command: [begin; starts 2 && idle; exit 0]
    restart: always
    deploy: {restart_policy: {condition: none}}
x-steps:
  - "await any: done"
  - sleep 3
