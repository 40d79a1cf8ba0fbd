"""Runs the adapters of `examples/locks` on loopback, with the servers that only they need."""

import atexit
import contextlib
import json
import shlex
import socket
import subprocess
import threading
import time

from loopback import Process, Proxy, Stack, expect, free_port, listens, wait_for


class User:
    """A process that uses a lock through its adapter."""

    def __init__(self, stack: Stack, command: str, **env: str) -> None:
        self.log = stack.home / f"user-{len(list(stack.home.glob('user-*')))}"
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                shlex.split(command),
                cwd=stack.env["TRIBUNAL_PROJECT"],
                env=stack.env | env,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                bufsize=1,
            )
        atexit.register(self.process.kill)
        self.ask("load")

    def ask(self, request: str) -> object:
        """Returns the result of "acquire", "holds" or "release". An error is kept in `error`."""
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{request}\n")
        if not (line := self.process.stdout.readline()):
            raise RuntimeError(f"the adapter has exited:\n{self.log.read_text()}")
        answer = json.loads(line)
        self.error: str = answer.get("error", "")
        return answer.get("value")

    def acquires(self, seconds: float = 30) -> bool:
        """Returns whether it gets the lock in time, with a new attempt each second."""
        end = time.monotonic() + seconds
        while not self.ask("acquire"):
            if time.monotonic() > end:
                return False
            time.sleep(1)
        return True


class Link(Proxy):
    """A proxy that can hold all data back, as TCP does during a partition."""

    def __init__(self, target: int) -> None:
        super().__init__(target)
        self.is_up = threading.Event()
        self.is_up.set()

    def _copy(self, source: socket.socket, sink: socket.socket, to_server: bool) -> None:
        with contextlib.suppress(OSError):
            while (chunk := source.recv(1 << 16)) and self.is_up.wait():
                sink.sendall(chunk)
        # The end of a connection cannot cross a partition either.
        self.is_up.wait()
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


def expect_two_holders(first: User, second: User, seconds: float) -> None:
    """Expects the second user to get the lock, while the first goes on claiming it."""
    expect(second.acquires(), "B acquires the lock")
    time.sleep(seconds)
    expect(second.ask("holds") and first.ask("holds"), f"BUG: {seconds} s later, A and B claim it")


def etcd(stack: Stack) -> tuple[Process, int]:
    port, peer = free_port(), f"http://127.0.0.1:{free_port()}"
    url = f"http://127.0.0.1:{port}"
    server = stack.start(
        "etcd",
        f"etcd --listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls {peer}"
        f" --initial-advertise-peer-urls {peer} --initial-cluster default={peer}",
    )
    server.await_output("ready to serve client requests")
    return server, port


def zookeeper(stack: Stack) -> int:
    port, config = free_port(), stack.home / "zoo.cfg"
    config.write_text(
        f"clientPortAddress=127.0.0.1\nclientPort={port}\ndataDir={stack.home}/zk/data\n"
        "tickTime=500\nadmin.enableServer=false\npreAllocSize=64\n"
    )
    jars = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"
    main = "org.apache.zookeeper.server.ZooKeeperServerMain"
    flags = "-XX:TieredStopAtLevel=1 -Dzookeeper.jmx.log4j.disable=true"
    stack.start("zk", f"java {flags} -cp {jars} {main} {config}")
    expect(wait_for(lambda: listens(port)), "ZooKeeper listens")
    return port
