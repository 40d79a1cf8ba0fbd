services:
  web:
    build: .
    command: python web.py
    ports: ["8000:8000"]
    depends_on: [db, redis]
  worker:
    build: .
    command: python worker.py
    restart: always
    depends_on: [db, redis]
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: secret
    volumes:
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
  redis:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always
