"""Somebody who does nothing wrong while others do: how long each of its small commands takes. It is a process of its own, as
threads of one would wait for each other rather than for the server."""

import json
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

SILENCE_S_MAX = 90


@contextmanager
def bystander(port: int, writes: bool) -> Iterator[None]:
    """Sends small commands until the `with` block ends, and asserts that each got its reply. Latency is only printed."""
    command = [sys.executable, __file__, str(port), "writes" if writes else "reads"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        # It has connected.
        process.stdout.readline()
        yield
        result = json.loads(process.communicate(timeout=2 * SILENCE_S_MAX)[0])
    assert result["failed"] == "" and result["asked"] > 0, result
    print(f"a bystander sent {result['asked']} commands, median {result['median_s'] * 1000:.1f} ms")


class Asking:
    """What the process does."""

    def __init__(self, port: int, writes: bool) -> None:
        self.port, self.writes = port, writes
        self.took_s: list[float] = []
        self.ended = threading.Event()

    def ask_until_told(self) -> str:
        """Gives what went wrong; empty: nothing."""
        threading.Thread(target=self.wait_for_the_end, daemon=True).start()
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=SILENCE_S_MAX) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                print("begun", flush=True)
                while not (self.took_s and self.ended.is_set()):
                    began = time.perf_counter()
                    self.ask(connection)
                    self.took_s.append(time.perf_counter() - began)
                    time.sleep(0.002)
        except OSError as error:
            return f"({type(error).__name__}: {error})"
        return ""

    def wait_for_the_end(self) -> None:
        sys.stdin.read()
        self.ended.set()

    def ask(self, connection: socket.socket) -> None:
        """A write and a read of it, or only a read."""
        sent, wanted, came = b"GET bystander\r\n", b"$8\r\n00000000\r\n", b""
        if self.writes:
            number = b"%08d" % (len(self.took_s) % 10)
            sent, wanted = b"SET bystander " + number + b"\r\n" + sent, b"+OK\r\n" + wanted.replace(b"00000000", number)
        connection.sendall(sent)
        while len(came) < len(wanted):
            piece = connection.recv(4096)
            if not piece:
                raise ConnectionError("the server closed the connection")
            came += piece
        if len(came) != len(wanted) or (self.writes and came != wanted):
            raise ConnectionError(f"it answered {came[:200]!r}")


def main() -> None:
    asking = Asking(int(sys.argv[1]), sys.argv[2] == "writes")
    failed = asking.ask_until_told()
    median = statistics.median(asking.took_s) if asking.took_s else None
    print(json.dumps({"failed": failed, "asked": len(asking.took_s), "median_s": median}))


if __name__ == "__main__":
    main()
