"""A cluster of a release with shards: its archive is restored, and after its upgrade it grows and is restored again."""

import json
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from fixtures import REGION, Site, section, start
from harness import Node, wait_until
from programs import Program, new_program

KEYS = [f"key:{number}" for number in range(600)]
HALVES = ["0-8191", "8192-16383"]


@pytest.mark.parametrize("shards", [1, 2])
def test_a_cluster_is_restored_upgraded_grown_and_restored_again(previous: Program, shards: int, tmp_path: Path) -> None:
    if previous.run("shard", "split", "--help").returncode != 0:
        pytest.skip("this release has no shards")
    with ExitStack() as stack:
        scenario = Scenario(Site(new_program().binary, tmp_path, stack))
        old = scenario.write_old(Path(previous.binary), shards)
        scenario.restore_old(shards)
        scenario.upgrade_and_grow(old)
        scenario.restore_grown(shards + 1)


class Scenario:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.nodes: list[Node] = []

    def node(self, program: Path, *options: str, inviter: Node | None = None) -> Node:
        port = next(self.site.ports)
        self.nodes.append(node := Node(program, self.site.directory / f"node-{port}", port, REGION, inviter, options))
        self.site.stack.callback(node.stop)
        return node

    def write_old(self, previous: Path, shards: int) -> list[Node]:
        """Returns stopped nodes, one for each shard, whose archive has all keys."""
        old: list[Node] = []
        for _ in range(shards):
            old.append(node := self.node(previous, inviter=old[0] if old else None))
            node.configure(section("archive", url=str(self.site.files), location=REGION, interval_ms=200))
            start(node)
        write(old[0], "early")
        for step in ("enable", "split") if shards > 1 else ():
            wait_until(lambda step=step: old[0].run("shard", step).returncode == 0, f"shard {step}")
        write(old[0], "old")
        self.wait_archived("timelines", "until_ms", shards)
        for node in old:
            node.kill()
        return old

    def wait_archived(self, kind: str, end: str, count: int) -> None:
        def reaching() -> int:
            points = json.loads(self.site.run("restore-points", "--from", self.site.files, "--json"))
            return sum(it[end] > now_ms for it in points[kind])

        now_ms = time.time_ns() // 1_000_000
        wait_until(lambda: (self.site.files / "lightcone-archive").exists() and reaching() == count, "the archive has all writes")

    def restore_old(self, shards: int) -> None:
        """The new program restores the earlier one's archive."""
        restored = [first := self.node(self.site.program)]
        if shards > 1:
            restored.append(second := self.node(self.site.program, "--shard-of", str(first.directory)))
            first.configure(section("shard", number=0, slots=HALVES[0]))
            second.configure(section("shard", number=1, slots=HALVES[1], seeds=f"127.0.0.1:{first.port + 2}"))
        for node in restored:
            self.site.run("restore", "--config", node.config, "--from", self.site.files)
            node.start(healthy=False)
        assert_all_keys(first, "old")
        self.stop_all()

    def upgrade_and_grow(self, old: list[Node]) -> None:
        for node in old:
            node.program = self.site.program
            node.start(healthy=False)
        wait_until(lambda: all(node.status()["control_plane"]["level"] >= 14 for node in old), "the level rises")
        assert_all_keys(old[0], "old")
        self.add_spare(old[0])
        # The shards learn each other's levels by polling.
        wait_until(lambda: old[0].run("shard", "add", "--dry-run").returncode == 0, "a shard can be added")
        old[0].cli("shard", "add")
        assert_all_keys(self.nodes[-1], "old")
        write(old[0], "new")
        self.wait_archived("periods", "end_ms", 1)
        self.stop_all()

    def restore_grown(self, shards: int) -> None:
        """One command restores all shards from the archive that both programs wrote."""
        first = self.node(self.site.program)
        plan = json.loads(self.site.run("restore", "--config", first.config, "--from", self.site.files, "--json"))
        assert len(plan["shards"]) == shards, plan
        first.start(healthy=False)
        wait_until(lambda: first.run("region", "invite", REGION).returncode == 0, "the node invites others")
        for _ in plan["spares"]:
            self.add_spare(first)
        assert_all_keys(first, "new")

    def add_spare(self, inviter: Node) -> None:
        spare = self.node(self.site.program, "--spare", inviter=inviter)
        spare.spawn()
        wait_until(lambda: "this spare waits" in spare.log.read_text(), "the spare starts")

    def stop_all(self) -> None:
        for node in self.nodes:
            node.stop()


def write(node: Node, value: str) -> None:
    client = node.redis()
    wait_until(lambda: all(client.set(key, value) for key in KEYS), "all shards accept writes")


def assert_all_keys(node: Node, value: str) -> None:
    client = node.redis()
    assert wait_until(lambda: (client.mget(KEYS), client.dbsize()), "all shards serve") == ([value] * len(KEYS), len(KEYS))
