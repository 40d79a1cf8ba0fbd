"""Stores the queued orders in PostgreSQL. After an error it exits, and Compose restarts it."""

import psycopg
import redis

DATABASE = "postgresql://postgres:secret@db/postgres"
queue = redis.Redis("redis", socket_timeout=10, decode_responses=True)

with psycopg.connect(DATABASE, autocommit=True) as db:
    while True:
        if popped := queue.brpop(["orders"], timeout=5):
            _, order = popped
            db.execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", [order])
