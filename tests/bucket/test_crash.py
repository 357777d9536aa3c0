"""The rounds of tests/crash with one region on SeaweedFS, whose servers are killed too. `SEED` repeats a run of the soak."""

import os
import random
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.ports import BLOCK, port_block
from seaweedfs import VOLUMES, SeaweedFs

sys.path[:0] = [str(Path(__file__).parents[1] / "crash")]

import rounds
import wire
from cluster import Node, copy_of, template
from examination import Examiner
from load import MAJORITY_TABLE, Load
from rounds import DECK, Figures, Play

# SeaweedFS can take half a minute to store objects again after one of its servers was killed.
rounds.START_S_MAX = rounds.SETTLE_S_MAX = wire.SILENCE_S_MAX = 120
NEW_SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
TABLES = [[MAJORITY_TABLE, "--ack", "majority", "--ack-timeout-ms", "300"], ["crashsib", "--preset", "siblings"]]


class BucketPlay(Play):
    """In each round one server of SeaweedFS is killed first, and is started again two seconds later."""

    s3: SeaweedFs
    kills: Counter[str]

    def strike(self, kind: str, victims: list[Node], spoil: None) -> None:
        servers = [*VOLUMES, "filer", "s3", "master"]
        server = servers[self.figures.rounds % len(servers)]
        self.s3.kill(server)
        self.kills[server] += 1
        restart = threading.Timer(2, self.s3.start, [server])
        restart.start()
        remote = self.cluster.nodes[0]
        if self.figures.rounds % 2 == 0 and remote not in victims:
            victims[0] = remote
        try:
            if kind != "idle":
                self.load.flood(remote.name, 2 << 10)
            self.pause(0.2, 1.0)
            super().strike(kind, victims, spoil)
        finally:
            restart.join()
            self.s3.wait_ready()

    def down(self, dead: list[Node]) -> None:
        super().down(dead)
        if any(node.bucket for node in dead):
            # A node does not start without its bucket.
            self.s3.wait_ready()


@pytest.fixture(autouse=True)
def reserved_ports(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with port_block() as first:
        monkeypatch.setattr("cluster.BASES", list(range(first, first + BLOCK, 20)))
        yield


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("seed", "decks"), [(1, 1), pytest.param(NEW_SEED, 2, marks=pytest.mark.soak, id="new-seed")])
def test_no_acknowledged_write_is_lost(program: Path, s3: SeaweedFs, prefix: str, tmp_path: Path, seed: int, decks: int) -> None:
    print(f"seed {seed}")
    template(str(program), tmp_path / "template", TABLES)
    cluster = copy_of(tmp_path / "template", tmp_path / "cluster", str(program))
    cluster.nodes[0].bucket = {**s3.settings(prefix), "disk_cache_bytes": 8 << 20}
    load, figures = Load([node.region for node in cluster.nodes], seed), Figures()
    examiner = Examiner(cluster, load)
    play = BucketPlay(cluster, load, examiner, seed, figures)
    play.s3, play.kills = s3, Counter()
    try:
        play.begin()
        for number in range(decks * len(DECK)):
            # A round ends by comparing the version vectors, digests and key counts of all regions.
            kind, began = DECK[number % len(DECK)], time.monotonic()
            assert not play.round(number + 1, kind), f"round {number + 1}"
            print(f"round {number + 1} ({kind}): {time.monotonic() - began:.0f} s", flush=True)
        assert not examiner.everything()
        assert cluster.nodes[0].region.status()["bucket"] and s3.stored_bytes(prefix) > 1 << 20
    finally:
        load.end()
        cluster.end()
    print(f"{examiner.kept():,} keys, {figures.kills_by_kind.total()} nodes killed, SeaweedFS: {dict(play.kills)}")
