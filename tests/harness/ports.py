"""Blocks of loopback ports, reserved across processes so that clusters can run in parallel."""

import fcntl
import socket
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

# A region's second and third node use the ports of its first one + 100 and + 200.
BLOCK = 300
FIRST, END = 18_000, 30_000


@contextmanager
def port_block(blocks: int = 1) -> Iterator[int]:
    """Reserves adjacent blocks of `BLOCK` ports and yields the first port."""
    for base in range(FIRST, END, BLOCK):
        ports = range(base, base + blocks * BLOCK)
        with ExitStack() as locks:
            try:
                for first in ports[::BLOCK]:
                    lock = locks.enter_context((Path(tempfile.gettempdir()) / f"lightcone-ports-{first}.lock").open("w"))
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            if all(map(is_free, ports)):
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
