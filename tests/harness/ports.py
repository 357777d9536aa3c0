"""Blocks of loopback ports, reserved across processes so that clusters can run in parallel."""

import fcntl
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

# A region's second and third node use the ports of its first one + 100 and + 200.
BLOCK = 300
FIRST, END = 18_000, 30_000


@contextmanager
def port_block() -> Iterator[int]:
    """Reserves `BLOCK` ports and yields the first."""
    for base in range(FIRST, END, BLOCK):
        with (Path(tempfile.gettempdir()) / f"lightcone-ports-{base}.lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            if all(is_free(port) for port in range(base, base + BLOCK)):
                yield base
                return
    raise RuntimeError(f"no free block of {BLOCK} ports between {FIRST} and {END}")


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
