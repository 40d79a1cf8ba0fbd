# A fixed address survives a restart.
services:
  db:
    command: [starts 1 && serve; begin; idle]
    networks: {default: {ipv4_address: 10.77.0.50}}
  web:
    command:
      - await "db:" listens; show address addresses db; show answer ask 10.77.0.50; say done; idle
networks: {default: {ipam: {config: [{subnet: 10.77.0.0/24}]}}}
x-steps:
  - "await db: start 1"
  - kill db
  - start db
  - "await web: done"
