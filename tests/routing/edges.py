"""Support for the tests of caches and failover clients: a raw Redis connection, an edge, and a link that can be cut."""

import contextlib
import itertools
import os
import queue
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self

import redis
from harness import wait_until
from harness.ports import BLOCK, port_block


def reserved_ports() -> Iterator[int]:
    with port_block() as first:
        yield from itertools.cycle(range(first, first + BLOCK))


# The block is reserved at its first use, and until the process ends.
PORTS = reserved_ports()


def free_port() -> int:
    return next(PORTS)


class Raw:
    """A connection that shows replies as they are: errors as `-text`, and pushes in `pushes`."""

    def __init__(self, port: int, protocol: int = 3) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.pushes: list[Any] = []
        if protocol == 3:
            self("HELLO 3")

    def __call__(self, line: str) -> Any:
        self.send(line)
        return self.reply()

    def send(self, *lines: str) -> None:
        self.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def reply(self) -> Any:
        while self.file.peek(1)[:1] == b">":
            self.pushes.append(self.read())
        return self.read()

    def read(self) -> Any:
        line = self.file.readline().decode()
        if not line:
            raise ConnectionError("closed")
        kind, text = line[0], line[1:-2]
        if kind == "_" or (kind in "$*" and text == "-1"):
            return None
        if kind in "$=":
            return self.file.read(int(text) + 2)[:-2].decode()
        if kind == "%":
            return {self.read(): self.read() for _ in range(int(text))}
        if kind in "*~>":
            return [self.read() for _ in range(int(text))]
        return int(text) if kind == ":" else f"-{text}" if kind == "-" else text

    def invalidated(self) -> set[str]:
        """The keys that were invalidated since the last call; `*` stands for all keys."""
        self("PING")
        pushes, self.pushes = self.pushes, []
        return {key for kind, keys in pushes if kind == "invalidate" for key in keys or ["*"]}

    def wait_invalidated(self, key: str) -> None:
        """Waits, without sending anything, until this key or all keys are invalidated."""
        while True:
            _, keys = self.pushes.pop(0) if self.pushes else self.read()
            if keys is None or key in keys:
                return

    def close(self) -> None:
        self.file.close()
        self.socket.close()


class Edge:
    """A `lightcone edge` process. `of` are the Redis ports of its nodes."""

    def __init__(self, of: list[int], *options: str, scheme: str = "redis", **client: Any) -> None:
        self.port, self.client_options = free_port(), client
        urls = ",".join(f"{scheme}://127.0.0.1:{port}" for port in of)
        program = Path(os.environ["LIGHTCONE"]).resolve()
        self.command = [
            str(program),
            "edge",
            "--of",
            urls,
            "--listen",
            f"127.0.0.1:{self.port}",
            "--exit-with-stdin",
            *options,
        ]
        self.start()
        try:
            wait_until(lambda: "age_ms" in self.info(), "the edge connects")
        except BaseException:
            self.kill()
            raise

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE)

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def redis(self, **options: Any) -> redis.Redis:
        defaults = {"decode_responses": True, "socket_timeout": 30, "retry": None, **self.client_options}
        return redis.Redis(host="127.0.0.1", port=self.port, **{**defaults, **options})

    def info(self) -> dict[str, Any]:
        with self.redis() as client:
            return dict(client.info("edge"))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()


class Link:
    """Relays TCP connections to a local port with a delay in each direction. While it is cut, nothing passes."""

    def __init__(self, target: int, one_way_ms: float = 0) -> None:
        self.target, self.delay_s = target, one_way_ms / 1000
        self.is_up = threading.Event()
        self.is_up.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                try:
                    far = socket.create_connection(("127.0.0.1", self.target))
                except OSError:
                    near.close()
                    continue
                for source, sink in ((near, far), (far, near)):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    parts: queue.Queue[tuple[float, bytes]] = queue.Queue(1024)
                    threading.Thread(target=self.receive, args=(source, parts), daemon=True).start()
                    threading.Thread(target=self.deliver, args=(sink, parts), daemon=True).start()

    def receive(self, source: socket.socket, parts: "queue.Queue[tuple[float, bytes]]") -> None:
        with contextlib.suppress(OSError):
            while part := source.recv(1 << 16):
                parts.put((time.monotonic() + self.delay_s, part))
        parts.put((time.monotonic() + self.delay_s, b""))

    def deliver(self, sink: socket.socket, parts: "queue.Queue[tuple[float, bytes]]") -> None:
        with contextlib.suppress(OSError):
            while True:
                due, part = parts.get()
                if due > time.monotonic():
                    time.sleep(max(0, due - time.monotonic()))
                self.is_up.wait()
                if not part:
                    return sink.shutdown(socket.SHUT_WR)
                sink.sendall(part)

    def cut(self) -> None:
        self.is_up.clear()

    def heal(self) -> None:
        self.is_up.set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.heal()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
