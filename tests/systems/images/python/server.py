"""A key-value server over HTTP, which keeps its data in Redis: GET /KEY and PUT /KEY."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

store = redis.Redis(os.environ["REDIS_HOST"], socket_timeout=2)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/":
            return self.reply(200, b"ok")
        try:
            value = store.get(self.path)
        except redis.RedisError:
            return self.reply(503)
        return self.reply(200, value) if isinstance(value, bytes) else self.reply(404)

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            store.set(self.path, value)
        except redis.RedisError:
            return self.reply(503)
        return self.reply(200)

    def reply(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
