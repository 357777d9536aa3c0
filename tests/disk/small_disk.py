"""A disk of a few megabytes: a tmpfs in a user and mount namespace of its own."""

import os
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest


class SmallDisk:
    """A tmpfs with a file that takes the rest of the space. `launcher` runs a program that sees the disk at `mount_point`."""

    def __init__(self, mount_point: Path, holder_pid: int) -> None:
        self.mount_point = mount_point
        self.launcher = ["nsenter", "-t", str(holder_pid), "-U", "-m", "--preserve-credentials"]
        # The disk's path for this process, which is outside of the namespace.
        self.at = Path(f"/proc/{holder_pid}/root{mount_point}")
        self.filler = self.at / "filler"

    @property
    def free(self) -> int:
        """Bytes that may still be written."""
        found = os.statvfs(self.at)
        return found.f_bavail * found.f_frsize

    def leave(self, free_bytes: int) -> None:
        """Lets the filler take all but this much; 0: everything, also what is set free meanwhile."""
        # Unbuffered: what did not fit would be tried again when the file is closed.
        with self.filler.open("ab", buffering=0) as filler:
            while self.free > free_bytes:
                wanted = min(self.free - free_bytes, 1 << 20)
                try:
                    filler.write(b"\1" * max(wanted, 4096))
                except OSError:
                    return

    @contextmanager
    def held_at(self, free_bytes: int) -> Iterator[None]:
        """No more than this is free meanwhile: what a node gives back is taken at once, as by another program that grows."""
        ends = threading.Event()

        def take() -> None:
            while not ends.wait(0.02):
                self.leave(free_bytes)

        self.leave(free_bytes)
        taker = threading.Thread(target=take)
        taker.start()
        try:
            yield
        finally:
            ends.set()
            taker.join()

    def empty(self) -> None:
        """Frees the space."""
        self.filler.unlink(missing_ok=True)


@contextmanager
def small_disk(mount_point: Path, mib: int) -> Iterator[SmallDisk]:
    if subprocess.run(["unshare", "-Urm", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this machine allows no user namespaces")
    mount_point.mkdir()
    # The shell keeps the namespace alive until its input ends.
    script = f'mount -t tmpfs -o size={mib}m lightcone-test "$0" && echo mounted && read -r _'
    command = ["unshare", "-Urm", "sh", "-c", script, mount_point]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"mounted\n"
        yield SmallDisk(mount_point, holder.pid)
