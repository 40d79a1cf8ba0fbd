import http.server
import time

charges, running = [], {}


def answer(path):
    if path == "/check":
        return 200 if len(charges) == len(set(charges)) else 500
    token = object()
    if running.setdefault(path, token) is not token:
        return 409
    time.sleep(3)  # calls the payment provider
    charges.append(path)
    del running[path]
    return 200


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(answer(self.path))
        self.end_headers()

    do_POST = do_GET


http.server.ThreadingHTTPServer(("", 7000), Handler).serve_forever()
