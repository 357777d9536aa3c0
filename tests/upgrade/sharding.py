"""A cluster of a release with shards: its archive is restored, and after its upgrade it grows and is restored again."""

import json
import subprocess
import time
import traceback
from contextlib import ExitStack
from pathlib import Path

from checks import Checks
from fixtures import REGION, Site, kill, section, start
from harness import Node, wait_until
from polling import TIMEOUT_S

KEYS = [f"key:{number}" for number in range(600)]
HALVES = ["0-8191", "8192-16383"]


class Scenario:
    def __init__(self, site: Site, checks: Checks) -> None:
        self.site, self.checks = site, checks
        self.nodes: list[Node] = []

    def node(self, program: Path, *options: str, inviter: Node | None = None) -> Node:
        port = next(self.site.ports)
        self.nodes.append(
            node := Node(
                program,
                self.site.directory / f"node-{port}",
                port,
                REGION,
                inviter,
                options,
            )
        )
        self.site.stack.callback(node.stop)
        return node

    def write_old(self, previous: Path, shards: int) -> list[Node]:
        """Returns stopped nodes, one for each shard, whose archive has all keys."""
        old: list[Node] = []
        for _ in range(shards):
            old.append(node := self.node(previous, inviter=old[0] if old else None))
            node.configure(
                section(
                    "archive",
                    url=str(self.site.files),
                    location=REGION,
                    interval_ms=200,
                )
            )
            start(node)
        write(old[0], "early")
        for step in ("enable", "split") if shards > 1 else ():
            wait_until(
                lambda step=step: old[0].run("shard", step).returncode == 0,
                f"shard {step}",
                TIMEOUT_S,
            )
        write(old[0], "old")
        self.wait_archived("timelines", "until_ms", shards)
        for node in old:
            kill(node)
        return old

    def wait_archived(self, kind: str, end: str, count: int) -> None:
        def reaching() -> int:
            return sum(
                it[end] > now_ms
                for it in json.loads(
                    self.site.run("restore-points", "--from", self.site.files, "--json")
                )[kind]
            )

        now_ms = time.time_ns() // 1_000_000
        wait_until(
            lambda: (
                (self.site.files / "lightcone-archive").exists() and reaching() == count
            ),
            "the archive has all writes",
            TIMEOUT_S,
        )

    def restore_old(self, shards: int) -> None:
        restored = [first := self.node(self.site.program)]
        if shards > 1:
            restored.append(
                second := self.node(
                    self.site.program, "--shard-of", str(first.directory)
                )
            )
            first.configure(section("shard", number=0, slots=HALVES[0]))
            second.configure(
                section(
                    "shard",
                    number=1,
                    slots=HALVES[1],
                    seeds=f"127.0.0.1:{first.port + 2}",
                )
            )
        for node in restored:
            self.site.run("restore", "--config", node.config, "--from", self.site.files)
            node.start(healthy=False)
        self.check(first, "old", "the new program restores its archive")
        self.stop_all()

    def upgrade_and_grow(self, old: list[Node]) -> None:
        for node in old:
            node.program = self.site.program
            node.start(healthy=False)
        for node in old:
            wait_until(
                lambda node=node: (
                    node.http("GET", "/status")[1]["control_plane"]["level"] >= 14
                ),
                "the level rises",
                TIMEOUT_S,
            )
        self.check(old[0], "old", "the new program opens its data")
        self.add_spare(old[0])
        # The shards learn each other's levels by polling.
        wait_until(
            lambda: old[0].run("shard", "add", "--dry-run").returncode == 0,
            "a shard can be added",
            TIMEOUT_S,
        )
        added = old[0].run("shard", "add")
        assert added.returncode == 0, added.stderr
        self.check(self.nodes[-1], "old", "`shard add` keeps all keys")
        write(old[0], "new")
        self.wait_archived("periods", "end_ms", 1)
        self.stop_all()

    def restore_grown(self, shards: int) -> None:
        first = self.node(self.site.program)
        plan = json.loads(
            self.site.run(
                "restore", "--config", first.config, "--from", self.site.files, "--json"
            )
        )
        assert len(plan["shards"]) == shards, plan
        first.start(healthy=False)
        wait_until(
            lambda: first.run("region", "invite", REGION).returncode == 0,
            "the node invites others",
            TIMEOUT_S,
        )
        for _ in plan["spares"]:
            self.add_spare(first)
        self.check(
            first,
            "new",
            f"one command restores {shards} shards from the archive of both programs",
        )

    def add_spare(self, inviter: Node) -> None:
        spare = self.node(self.site.program, "--spare", inviter=inviter)
        with spare.log.open("a") as log:
            spare.process = subprocess.Popen(
                [spare.program, "server", "--config", spare.config], stderr=log
            )
        wait_until(
            lambda: "this spare waits" in spare.log.read_text(),
            "the spare starts",
            TIMEOUT_S,
        )

    def check(self, node: Node, value: str, claim: str) -> None:
        client = node.redis()
        found = wait_until(
            lambda: (client.mget(KEYS), client.dbsize()), "all shards serve", TIMEOUT_S
        )
        self.checks.hold(found == ([value] * len(KEYS), len(KEYS)), claim)

    def stop_all(self) -> None:
        for node in self.nodes:
            node.stop()


def write(node: Node, value: str) -> None:
    client = node.redis()
    wait_until(
        lambda: all(client.set(key, value) for key in KEYS),
        "all shards accept writes",
        TIMEOUT_S,
    )


def upgrade(previous: str, new: str, home: Path, checks: Checks) -> None:
    """Does nothing for a release without shards."""
    if (
        subprocess.run(
            [previous, "shard", "split", "--help"],
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
        ).returncode
        != 0
    ):
        return
    for shards, name in ((1, "without shards"), (2, "with two shards")):
        print(f"-- a cluster of the previous program {name}", flush=True)
        try:
            with ExitStack() as stack:
                scenario = Scenario(Site(new, home / str(shards), stack), checks)
                old = scenario.write_old(Path(previous).resolve(), shards)
                scenario.restore_old(shards)
                scenario.upgrade_and_grow(old)
                scenario.restore_grown(shards + 1)
        except Exception as error:  # noqa: BLE001 - any error is reported as a failure
            traceback.print_exc()
            checks.hold(False, f"{name}: {type(error).__name__}: {error}")
