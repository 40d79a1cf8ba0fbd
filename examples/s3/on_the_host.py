"""Repeats a finding without Tribunal: one conditional PUT is stored, and then answered with 503.

Usage: on_the_host.py LIBRARY PROGRAM. It exits with 0 only if the bug shows.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HERE = Path(__file__).resolve().parent
INSTALLED = HERE.parent / "recipes/target"

is_armed = threading.Event()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


STORE_PORT = free_port()


class Proxy(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        store = HTTPConnection("127.0.0.1", STORE_PORT)
        store.request(self.command, self.path, body or None, dict(self.headers))
        response = store.getresponse()
        status, headers, body = response.status, dict(response.headers), response.read()

        is_conditional = "If-None-Match" in self.headers or "If-Match" in self.headers
        if self.command == "PUT" and is_conditional and is_armed.is_set():
            is_armed.clear()
            print(f"PUT {self.path} gets {status}, which the proxy replaces by 503")
            status, headers, body = 503, {}, b""

        headers.pop("Transfer-Encoding", None)
        headers.setdefault("Content-Length", str(len(body)))
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward


def create_bucket() -> None:
    signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", "minioadmin:minioadmin"]
    command = ["curl", "-fs", *signed, "-X", "PUT", f"http://127.0.0.1:{STORE_PORT}/bucket"]
    for _ in range(100):
        if subprocess.run(command, check=False).returncode == 0:
            return
        time.sleep(0.2)
    sys.exit("MinIO has not started")


def shows_bug(library: str, program: str, folder: Path, port: int) -> bool:
    (folder / "plan").write_text("7 0\n")
    variables = os.environ | {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
        "AWS_ALLOW_HTTP": "true",
        "AWS_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "minioadmin",
        "AWS_SECRET_ACCESS_KEY": "minioadmin",
        "TRIBUNAL_PLAN": str(folder / "plan"),
        "TRIBUNAL_HISTORY": str(folder / "history"),
    }
    client = [str(INSTALLED / library / "bin/python"), str(HERE / program)]

    subprocess.run([*client, "setup"], env=variables, check=True)
    is_armed.set()
    subprocess.run(client, env=variables, check=True)
    subprocess.run([*client, "final"], env=variables, check=False)

    _, added, _, read = map(json.loads, (folder / "history").read_text().splitlines())
    print(f"adding 7 gives {added}, and the store then has {read['value']}")
    allowed: dict[str, list[list[int]]] = {"ok": [[7]], "fail": [[]], "info": [[], [7]]}
    return read["value"] not in allowed[added["type"]]


def main(library: str, program: str) -> None:
    proxy = ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    threading.Thread(target=proxy.serve_forever, daemon=True).start()

    with tempfile.TemporaryDirectory() as folder:
        server = [str(INSTALLED / "minio/bin/minio"), "server", f"{folder}/data", "--quiet"]
        settings = {"HOME": folder, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        address = f"--address=127.0.0.1:{STORE_PORT}"
        with subprocess.Popen([*server, address], env=os.environ | settings) as minio:
            try:
                create_bucket()
                is_shown = shows_bug(library, program, Path(folder), proxy.server_port)
            finally:
                minio.kill()
    sys.exit(0 if is_shown else "the bug has not shown")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
