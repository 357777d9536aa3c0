"""A world with two nodes in each region, as processes that a test can kill, and whether all of it is well."""

import re
import subprocess
import time
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from clients import Endpoints
from polling import TIMEOUT_S, comes
from settling import settled
from spare import Program, is_free
from world import Region, World


class ZonedWorld:
    """The world, which ends with the `with` block."""

    def __init__(self, binary: str, home: Path, regions: list[str]) -> None:
        base = spare_base()
        places = [(f"{region}/{number + 1}", k + 100 * number) for k, region in enumerate(regions) for number in (0, 1)]
        nodes = [Region(name, base + RESP + place, base + HTTP + place) for name, place in places]
        self.described = World(binary, home / "data", base, nodes)
        ports = ["--control-port", str(base), "--resp-base", str(base + RESP), "--http-base", str(base + HTTP)]
        size = ["--regions", ",".join(regions), "--nodes-per-region", "2"]
        self.program = Program(home / "log.txt", binary, "dev", *size, *ports, "--data", str(home / "data"))

    def __enter__(self) -> Self:
        self.program.__enter__()
        if not self.program.says("ready", START_S_MAX):
            self.program.__exit__(None, None, None)
            raise RuntimeError(f"the world does not start: {self.program.log.read_text()}")
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.program.__exit__(kind, error, trace)

    @property
    def nodes(self) -> list[Endpoints]:
        return [Endpoints(self.described, node) for node in self.described.regions]

    def of(self, region: str) -> list[Endpoints]:
        """Both nodes of a region."""
        return [node for node in self.nodes if node.name.startswith(f"{region}/")]

    def kill(self, node: Endpoints) -> None:
        """SIGKILL."""
        self.described.fault("kill", node.name)

    def start(self, node: Endpoints) -> None:
        """Returns once the node takes requests."""
        self.described.fault("start", node.name)

    def hear_each_other(self, timeout_s: float = TIMEOUT_S) -> bool:
        """Waits until every node has a link to every other."""
        return comes(lambda: all(peer["up"] for node in self.nodes for peer in node.region.status()["peers"]), timeout_s)

    def settled(self, timeout_s: float = TIMEOUT_S) -> tuple[bool, str]:
        """Whether all nodes have applied the same and hold the same."""
        return settled(self.described.regions, timeout_s)

    def complaints(self) -> list[str]:
        """The words of `lightcone status` for each node of which it says more than that the node is well."""
        found = []
        for node in self.nodes:
            command = [self.described.lightcone, "status", "--at", f"http://127.0.0.1:{node.region.http_port}"]
            done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
            said = done.stdout + done.stderr
            well = done.returncode == 0 and said.splitlines()[0].endswith(": accepts reads and writes")
            if not well or "DIFFERS" in said or alarms(node.region.status()):
                found.append(f"{node.name}: {said}")
        return found

    def errors(self) -> list[str]:
        """Errors and panics in the nodes' logs."""
        logs = sorted(self.described.data.glob("*/node.log"))
        lines = [(log.parent.name, line) for log in logs for line in log.read_text(errors="replace").splitlines()]
        wrong = re.compile(r" ERROR |panicked at")
        return [f"{node}: {line}" for node, line in lines if wrong.search(line) and not line.endswith(STOPPED)]


def alarms(status: dict[str, Any]) -> int:
    return status["counters"]["alarms"]


def spare_base() -> int:
    """The control port of a world whose ports are all free; those of killed nodes lie idle, so other tests look elsewhere."""
    wanted = [0, *(port_offset + k + further for port_offset in (RESP, HTTP) for k in range(REGIONS_MAX) for further in (0, 100))]
    begin = int(time.time()) % len(BASES)
    for base in [*BASES[begin:], *BASES[:begin]]:
        if all(is_free(base + port) for port in wanted):
            return base
    raise RuntimeError("no spare ports")


REGIONS_MAX = 3
# The ports of a node's listeners, as offsets from the control port.
RESP, HTTP = 1, 11
# Each world takes ports up to 113 behind its first one. `cargo xtask` looks for ports from 17,100 on and does not get here.
BASES = list(range(20_000, 21_000, 200))
START_S_MAX = 90
# openraft logs this as an error when a node that is asked to stop is asked something else at the same moment.
STOPPED = "RaftInner<_>::recv_msg: error: raft stopped"
