import pathlib
import socket

try:
    import faster_json as json
except ImportError as error:
    import json

    print("using the standard parser:", error)

connection = socket.create_connection(("db", 7000), 2)
connection.sendall(b"read\n")
items = json.loads(connection.makefile().readline().split()[1])
notes = pathlib.Path("/tmp/acknowledged")
notes.touch()
assert all(int(n) in items for n in notes.read_text().split()), "an element is lost"
