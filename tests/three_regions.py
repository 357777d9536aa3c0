"""Three regions as far apart as the real ones, as processes that a test can cut off from each other and kill."""

import re
import time
from pathlib import Path
from types import TracebackType
from typing import Self

from clients import Endpoints
from polling import comes
from settling import settled
from spare import Program, is_free
from world import Region, World


class ThreeRegions:
    """The world, which ends with the `with` block."""

    def __init__(self, binary: str, home: Path) -> None:
        base = spare_base()
        regions = [Region(name, base + RESP + place, base + HTTP + place) for place, name in enumerate(REGIONS)]
        self.described = World(binary, home / "data", base, regions)
        self.endpoints = {region.name: Endpoints(self.described, region) for region in regions}
        ports = ["--control-port", str(base), "--resp-base", str(base + RESP), "--http-base", str(base + HTTP)]
        words = ["--regions", ",".join(REGIONS), "--data", str(home / "data")]
        self.program = Program(home / "log.txt", binary, "dev", *words, *ports)

    def __enter__(self) -> Self:
        self.program.__enter__()
        if not self.program.says("ready", START_S_MAX):
            self.program.__exit__(None, None, None)
            raise RuntimeError(f"the world does not start: {self.program.log.read_text()}")
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.program.__exit__(kind, error, trace)

    def fault(self, *words: str) -> str:
        """`lightcone fault …`."""
        return self.described.fault(*words)

    def declare(self, table: str, *dials: str) -> None:
        """Creates a table, by default with its home in the middle. After a partition nothing can be committed for some seconds, and what seems to have failed may
        be committed after all."""
        endpoints, told = self.endpoints[HOME], []

        def is_there() -> bool:
            told.append(endpoints.cli("table", "create", table, *(dials or BY_DEFAULT)))
            return told[-1].code == 0 or endpoints.cli("table", "show", table).code == 0

        if not comes(is_there, COMMIT_S_MAX):
            raise RuntimeError(f"{table} is not declared: {told[-1]}")

    def settled(self, *without: str) -> tuple[bool, str]:
        """Whether all regions but these have applied the same and hold the same, after the time that they need."""
        return settled([endpoints.region for name, endpoints in self.endpoints.items() if name not in without])

    def heal(self) -> None:
        """Ends all partitions and waits for every link. `fault heal` does not wait for a link that writes have gone around."""
        self.fault("heal")
        if not comes(lambda: all(peer["up"] for region in self.described.regions for peer in region.status()["peers"])):
            raise RuntimeError("a link is still down after the partition has ended")

    def errors(self) -> list[str]:
        """Errors and panics in the nodes' logs."""
        logs = sorted(self.described.data.glob("*/node.log"))
        lines = [(log.parent.name, line) for log in logs for line in log.read_text(errors="replace").splitlines()]
        return [f"{node}: {line}" for node, line in lines if WRONG.search(line) and not line.endswith(STOPPED)]


def spare_base() -> int:
    """The control port of a world whose ports are all free."""
    wanted = [0, *(port_offset + place for port_offset in (RESP, HTTP) for place in range(len(REGIONS)))]
    begin = int(time.time()) % len(BASES)
    for base in [*BASES[begin:], *BASES[:begin]]:
        if all(is_free(base + port) for port in wanted):
            return base
    raise RuntimeError("no spare ports")


# The home of most tables is in the middle: 84 ms from the first one and 234 ms from the last one, there and back.
WEST, HOME, EAST = REGIONS = ["us-east", "eu-west", "ap-northeast"]
AFAR = [WEST, EAST]
BY_DEFAULT = ["--preset", "active-passive", "--home", HOME]
# Only an operator gives the place of a lost home to another region.
MANUAL = [*BY_DEFAULT, "--failover", "manual"]
# The ports of a node's listeners, as offsets from the control port.
RESP, HTTP = 1, 11
# `cargo xtask` looks for ports from 17,100 on and does not get here.
BASES = list(range(23_000, 23_300, 20))
START_S_MAX = COMMIT_S_MAX = 90
WRONG = re.compile(r" ERROR |panicked at")
# openraft logs this as an error when a node that is asked to stop is asked something else at the same moment.
STOPPED = "RaftInner<_>::recv_msg: error: raft stopped"
