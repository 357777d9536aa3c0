"""Free ports and child processes, for the suites that have a `run.py`."""

import socket
import subprocess
import time
from pathlib import Path
from types import TracebackType
from typing import Self

from polling import TIMEOUT_S


def spare_ports(count: int) -> list[int]:
    """Consecutive ports that nobody has at this moment, for TCP and UDP."""
    found: list[int] = []
    for port in range(FIRST_PORT, FIRST_PORT + 2600):
        found = [*found, port] if is_free(port) else []
        if len(found) == count:
            return found
    raise RuntimeError("no spare ports")


def is_free(port: int) -> bool:
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(socket.AF_INET, kind) as held:
            if kind == socket.SOCK_STREAM:
                # As servers do: connections of a program that has ended hold nobody up.
                held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                held.bind(("127.0.0.1", port))
            except OSError:
                return False
    return True


class Program:
    """A process with its output in a file; it ends with the `with` block."""

    def __init__(self, log: Path, *command: str, environment: dict[str, str] | None = None) -> None:
        self.log, self.command, self.environment = log, command, environment

    def __enter__(self) -> Self:
        with self.log.open("w") as output:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=self.environment
            )
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.process.terminate()
        try:
            self.process.wait(timeout=20)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def says(self, word: str, timeout_s: float = TIMEOUT_S) -> bool:
        """Waits until the program prints this word; false if it exits or the timeout passes first."""
        deadline = time.monotonic() + timeout_s
        while word not in self.log.read_text():
            if self.process.poll() is not None or time.monotonic() > deadline:
                return word in self.log.read_text()
            time.sleep(0.01)
        return True


# Below the range from which Linux takes ports for outgoing connections, above what `cargo xtask` takes for worlds.
FIRST_PORT = 30_100
