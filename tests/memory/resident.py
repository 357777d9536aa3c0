"""How much memory a process has, looked at all the time."""

import threading
from pathlib import Path
from typing import Self


class Watch:
    """Notes the most that a process had while the `with` block ran, against what it had before."""

    def __init__(self, pid: int) -> None:
        self.status = Path(f"/proc/{pid}/status")
        self.before = self.most = resident_bytes(self.status)
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.look_on)

    def assert_growth_below(self, bound_mib: int, unbounded_mib: int) -> None:
        """`unbounded_mib` is what the process would have taken without its limits."""
        assert bound_mib < unbounded_mib, "this bound would notice nothing"
        grown_mib = (self.most - self.before) >> 20
        assert grown_mib < bound_mib, f"memory grew by {grown_mib} MiB, and the bound is {bound_mib}"
        print(f"memory grew by {grown_mib} MiB; the bound is {bound_mib}")

    @property
    def now_bytes(self) -> int:
        """More than before, at this moment."""
        return resident_bytes(self.status) - self.before

    def look_on(self) -> None:
        while not self.ended.wait(0.02):
            self.most = max(self.most, resident_bytes(self.status))

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.thread.join()


def resident_bytes(status: Path) -> int:
    """Resident memory, as Linux counts it."""
    for line in status.read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) * 1024
    raise RuntimeError(f"{status} says nothing of VmRSS")
