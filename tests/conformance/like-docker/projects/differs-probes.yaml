# Deliberate difference: Tribunal runs a health check only while something waits for it.
services:
  web:
    command: [sleep 15; whether "probes go on" reached probe 3; say done; idle]
    healthcheck: {test: [CMD, sh, /shared/probe.sh, tick probe], interval: 1s}
x-steps:
  - "await web: done"
