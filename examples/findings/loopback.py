"""Runs a kit's adapter on real servers on loopback, to repeat a finding without Tribunal."""

import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parent.parent


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def wait_for(condition: Callable[[], object], seconds: float = 60) -> bool:
    """Returns whether the condition comes true in time."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(0.05)
    return True


def expect(condition: object, claim: str) -> None:
    """Prints one step of a reproduction, or ends it with status 1 if the claim is false."""
    if not condition:
        sys.exit(f"NOT TRUE: {claim}")
    print(claim, flush=True)


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Process:
    """A shell command in a process group of its own, which stands for a machine."""

    def __init__(self, command: str, home: Path, env: Mapping[str, str]) -> None:
        self.command, self.home, self.env = command, home, env
        self.start()

    def start(self) -> None:
        with open(self.home / "output", "w") as output:
            self.process = subprocess.Popen(
                self.command,
                shell=True,
                cwd=self.home,
                env=self.env,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def output(self) -> str:
        """Returns what it has printed since its latest start."""
        return (self.home / "output").read_text(errors="replace")

    def await_output(self, text: str) -> None:
        if not wait_for(lambda: text in self.output()):
            sys.exit(f"{self.command} has not printed {text!r}:\n{self.output()}")

    def is_running(self) -> bool:
        return self.process.poll() is None

    def signal(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        self.process.wait()


class Proxy:
    """A TCP proxy that can lose data and break connections."""

    def __init__(self, target: int) -> None:
        self.target, self.listener = target, socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        # Sees each chunk, and whether it goes to the server. It may block, to delay the chunk. If
        # it returns False, the chunk is lost and its connection is closed.
        self.filter: Callable[[bytes, bool], bool] = lambda chunk, to_server: True
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self._accept, daemon=True).start()

    def disconnect(self) -> None:
        """Closes all current connections."""
        for it in self.sockets.copy():
            with contextlib.suppress(OSError):
                it.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while True:
            client = self.listener.accept()[0]
            try:
                server = socket.create_connection(("127.0.0.1", self.target))
            except OSError:
                client.close()
                continue
            self.sockets += [client, server]
            for route in [(client, server, True), (server, client, False)]:
                threading.Thread(target=self._copy, args=route, daemon=True).start()

    def _copy(self, source: socket.socket, sink: socket.socket, to_server: bool) -> None:
        with contextlib.suppress(OSError):
            while (chunk := source.recv(1 << 16)) and self.filter(chunk, to_server):
                sink.sendall(chunk)
        for it in (source, sink):
            with contextlib.suppress(OSError):
                it.shutdown(socket.SHUT_RDWR)


class Stack:
    """The processes of one reproduction, with the variables that `tribunal.toml` would set."""

    def __init__(self, project: Path, home: Path) -> None:
        self.home, self.processes = home, list[Process]()
        tools = [project / ".venv/bin", project / "bin", project / "../.node/bin"]
        self.env = {
            "PATH": os.pathsep.join([*map(str, tools), os.environ["PATH"]]),
            "PYTHONPATH": f"{project}:{project / '../kit'}",
            "PYTHONDONTWRITEBYTECODE": "1",
            "PYTHONUNBUFFERED": "1",
            "TRIBUNAL_PROJECT": str(project),
            "LEDGER": str(home / "ledger"),
            "APP_ADDRESS": f"127.0.0.1:{free_port()}",
        }

    def start(self, name: str, command: str, **env: str) -> Process:
        (home := self.home / name).mkdir()
        variables = {**self.env, "HOME": str(home), "TRIBUNAL_MACHINE": name, **env}
        self.processes.append(Process(f"exec {command}", home, variables))
        return self.processes[-1]

    def redis(self) -> tuple[Process, int]:
        """Starts a Redis that syncs every write, and returns it with its port."""
        port = free_port()
        flags = f"--bind 127.0.0.1 --port {port} --appendonly yes --appendfsync always"
        server = self.start(f"redis-{port}", f"redis-server {flags}")
        server.await_output("Ready to accept connections")
        return server, port

    def postgres(self) -> tuple[Process, int]:
        """Starts a PostgreSQL, and returns it with its port. SIGQUIT crashes it."""
        port, tools = free_port(), max(glob.glob("/usr/lib/postgresql/*/bin"))
        (data := self.home / "data").mkdir()
        user = ""
        if os.geteuid() == 0:
            user = "setpriv --reuid postgres --regid postgres --clear-groups "
            self.home.chmod(0o755)
            shutil.chown(data, "postgres")
        initdb = f"{user}{tools}/initdb -D {data} -U postgres -A trust --no-locale -E UTF8 -N"
        subprocess.run(initdb, shell=True, check=True, cwd=data, stdout=subprocess.DEVNULL)
        flags = f"-D {data} -h 127.0.0.1 -p {port} -k ''"
        server = self.start("db", f"{user}{tools}/postgres {flags}")
        server.await_output("ready to accept connections")
        return server, port

    def ask(self, request: object) -> str:
        """Sends a request to the app of the kit for job queues."""
        port = int(self.env["APP_ADDRESS"].split(":")[1])
        wait_for(lambda: listens(port))
        with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return connection.makefile().readline().strip()

    def enqueue(self, id: int, **fields: object) -> None:
        job = {"id": id, "key": "a", "seconds": 0.01, "delay": 0, "fails_once": False, **fields}
        expect(self.ask(job) == "ok", f"job {id} is acknowledged")

    def count(self, event: str, job: int) -> int:
        """Returns how often the ledger has this event of a job, such as "start" or "finish"."""
        ledger = Path(self.env["LEDGER"])
        events = map(json.loads, ledger.read_text().splitlines() if ledger.exists() else [])
        return sum(it["event"] == event and it["job"] == job for it in events)


@contextlib.contextmanager
def stack_of(project: str) -> Iterator[Stack]:
    """Returns a stack for a directory of `examples`, such as "job-queues/celery"."""
    with tempfile.TemporaryDirectory() as home:
        stack = Stack(EXAMPLES / project, Path(home))
        try:
            yield stack
        except BaseException:
            for process in stack.processes:
                print(f"--- {process.home.name}\n{process.output()[-2000:]}", file=sys.stderr)
            raise
        finally:
            for process in reversed(stack.processes):
                process.kill()
