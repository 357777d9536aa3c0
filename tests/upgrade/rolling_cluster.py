"""Three regions that begin with an earlier release, under the load of the crash test and of tables with various dials."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import dials
import home_load
from cluster import Cluster, template
from discards import discarded_ranges
from load import MAJORITY_TABLE, Load
from mixture import Mixture
from programs import Program, new_program
from rolling import Rolling, Witness
from rounds import Figures
from wire import Fate

SEED = 20261121
TABLES = [
    [MAJORITY_TABLE, "--ack", "majority", "--ack-timeout-ms", "300"],
    ["crashsib", "--preset", "siblings"],
    *dials.TABLES,
]


class RollingCluster:
    def __init__(self, home: Path, previous: Program) -> None:
        has_homes = home_load.has_homes(previous.binary)
        template(previous.binary, home, TABLES + ([home_load.TABLE] if has_homes else []))
        self.cluster = Cluster(previous.binary, home)
        self.regions = [node.name for node in self.cluster.nodes]
        self.load = Load([node.region for node in self.cluster.nodes], SEED)
        self.play = Rolling(self.cluster, self.load, Witness(self.cluster, self.load), SEED, Figures())
        self.play.dials = dials.Dials(self.cluster.nodes, has_homes)
        self.mixture = Mixture(self.cluster, [previous, new_program()])
        self.steps = 0

    def restart(self, regions: list[str], program: Program, kill: bool = False) -> None:
        """Restarts these regions with a program, under load. Nothing may be lost, doubled or different afterwards."""
        step = self.play.change(self.steps, [self.cluster.named(region) for region in regions], program, kill)
        self.steps += 1
        print(f"{regions} -> {program.name}: down for {step.down_ms:.0f} ms, equal after {step.settled_ms:.0f} ms")
        assert not step.findings

    def assert_nothing_lost(self) -> None:
        """Checks all that was ever written. Stops one node."""
        assert not self.play.examiner.everything()
        # A primary of a release below level 12 stops without a handover, so a failover can discard its last writes.
        assert not self.play.examiner.seen.unexplained(discarded_ranges(self.cluster, self.cluster.nodes[0]))
        writes = {"acknowledged": self.load.total(Fate.HELD), "unknown": self.load.total(Fate.UNKNOWN)}
        others = {"quorum_reads": self.play.dials.fresh_reads(), "home_increments": self.play.dials.home_increments()}
        print(writes | others | self.play.examiner.counts())


@contextmanager
def rolling_cluster(home: Path, previous: Program) -> Iterator[RollingCluster]:
    """A cluster whose regions have written and agree."""
    rolling = RollingCluster(home, previous)
    try:
        rolling.play.begin()
        rolling.mixture.counters.begin()
        rolling.restart([], previous)
        yield rolling
    finally:
        rolling.load.end()
        rolling.play.dials.end()
        rolling.cluster.end()
