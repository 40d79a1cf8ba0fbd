# Deliberate difference: in Tribunal, separate networks reach each other.
services:
  db:
    command: [serve]
    networks: [back]
  web:
    command: ["await db: listens; show answer ask db; say done; idle"]
networks: {back: {}}
x-steps:
  - "await web: done"
