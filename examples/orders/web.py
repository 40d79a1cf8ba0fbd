"""Queues an order on POST /orders/ID, and lists the stored orders on GET /orders."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg
import redis

DATABASE = "postgresql://postgres:secret@db/postgres"
queue = redis.Redis("redis", socket_timeout=5)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order = int(self.path.removeprefix("/orders/"))
        queue.lpush("orders", order)
        self.reply(202, order)

    def do_GET(self) -> None:
        with psycopg.connect(DATABASE) as db:
            orders = [order for (order,) in db.execute("SELECT id FROM orders ORDER BY id")]
        self.reply(200, orders)

    def reply(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
