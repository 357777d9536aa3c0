"""A disk of a few megabytes of our own: tmpfs in a mount namespace that ends with us."""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

INSIDE = "LIGHTCONE_TEST_INSIDE"


def enter() -> None:
    """Starts this program again where it may mount; returns only there."""
    if os.environ.get(INSIDE) == "yes":
        return
    if subprocess.run(["unshare", "-Urm", "true"], capture_output=True, check=False).returncode != 0:
        print("not checked: this machine lets nobody make a user and mount namespace; try as root, or allow them")
        print("total: 0 passed, 0 failed, 1 skipped")
        sys.exit(0)
    command = ["unshare", "-Urm", "--kill-child", sys.executable, "-u", *sys.argv]
    os.execvpe("unshare", command, {**os.environ, INSIDE: "yes"})


class SmallDisk:
    """A mounted tmpfs with a file that takes the rest of the space."""

    def __init__(self, at: Path, mib: int) -> None:
        at.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m", "lightcone-test", str(at)], check=True)
        self.at = at
        self.filler = at / "filler"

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

    def grow(self, mib: int) -> None:
        subprocess.run(["mount", "-o", f"remount,size={mib}m", str(self.at)], check=True)

    def unmount(self) -> None:
        subprocess.run(["umount", "-l", str(self.at)], check=False)
