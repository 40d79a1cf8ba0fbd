"""Repeats a finding without Tribunal: botocore spins if a connection ends within `100 Continue`.

Run it with a Python that has boto3. It exits with 0 only if the bug shows.
"""

import socket
import sys
import threading
import time

import boto3

listener = socket.create_server(("127.0.0.1", 0))
client = boto3.client(
    "s3",
    endpoint_url=f"http://127.0.0.1:{listener.getsockname()[1]}",
    aws_access_key_id="key",
    aws_secret_access_key="secret",
)
upload = {"Bucket": "bucket", "Key": "key", "Body": b"text"}
threading.Thread(target=client.put_object, kwargs=upload, daemon=True).start()

with listener.accept()[0] as connection:
    connection.recv(1 << 16)
    connection.sendall(b"HTTP/1.1 100 Continue\r\n")

start = time.process_time()
time.sleep(5)
used = time.process_time() - start
print(f"the upload has used {used:.1f} s of CPU in the 5 s since its connection ended")
sys.exit(0 if used > 1 else "the bug has not shown")
