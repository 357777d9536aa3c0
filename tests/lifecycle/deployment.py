"""The nodes of the cluster under test, created as the manual does it: with `cluster init` and `join`."""

import itertools
import json
import secrets
import shutil
from collections.abc import Sequence
from pathlib import Path

from harness.clocks import clock_environment
from model import ANCHOR, REGIONS, REMOTE_REGION, TAGS
from redis.crc import key_slot
from restoring import archive_section
from server import Server
from shell import Shell

SLOTS = 16384


def ranges(slots: str) -> list[range]:
    ends = (part.split("-") for part in slots.split(",") if part != "none")
    return [range(int(first), int(last) + 1) for first, last in ends]


class Deployment:
    def __init__(self, shell: Shell, program: Path, base_port: int, is_encrypted: bool) -> None:
        self.shell, self.program, self.base_port, self.is_encrypted = shell, program, base_port, is_encrypted
        self.name = "shop"
        self.environment = clock_environment(shell.directory)
        self.nodes: list[Server] = []
        self.remote: Server | None = None
        # Every node that has ever existed.
        self.created: list[Server] = []
        # The slots of each shard, as `shard list` shows them. A change replaces the whole dict.
        self.shards = {0: f"0-{SLOTS - 1}"}
        # The two regions whose links are cut.
        self.cut: tuple[str, str] | None = None
        # Counts restores of the whole cluster. Each cluster has its own archives and backups.
        self.generation = 0

    @property
    def regions(self) -> list[str]:
        return [region for region in REGIONS if self.select(region)]

    @property
    def with_remote(self) -> list[Server]:
        return [*self.nodes, self.remote] if self.remote else self.nodes

    @property
    def serving(self) -> list[Server]:
        return [node for node in self.nodes if not node.fault]

    @property
    def is_healthy(self) -> bool:
        return self.serving == self.nodes and not self.cut

    @property
    def is_upgraded(self) -> bool:
        return all(node.program == self.program for node in self.nodes)

    @property
    def accepts_changes(self) -> bool:
        """Whether tables and users must be changeable. At most one node has a fault, and every shard is needed."""
        return self.is_healthy or (len(self.shards) == 1 and len(self.nodes) >= 3)

    def select(self, region: str | None = None, shard: int | None = None) -> list[Server]:
        return [node for node in self.nodes if region in (None, node.region) and shard in (None, node.shard)]

    def anchor(self, shard: int = 0) -> Server:
        """A node that stores every table."""
        return self.select(ANCHOR, shard)[0]

    def shard_of(self, key: str) -> int:
        slot = key_slot(key.encode())
        return next(shard for shard, slots in self.shards.items() if any(slot in it for it in ranges(slots)))

    def tag_in(self, shard: int) -> str:
        """A hash tag that belongs to a shard."""
        tags = itertools.chain(TAGS, (f"{{{number}}}" for number in itertools.count()))
        return next(tag for tag in tags if self.shard_of(tag) == shard)

    def read_layout(self, asked: Server) -> None:
        """Takes the slots, and each node's shard and id, from the cluster."""
        listed = json.loads(asked.cli("shard", "list", "--json", is_noted=False))["shards"]
        for shard in listed:
            for member in shard["nodes"]:
                node = next(it for it in self.created if it.address == member["address"])
                node.shard, node.id = shard["shard"], member["node"]
                self.nodes += [] if node in self.nodes else [node]
        self.shards = {shard["shard"]: shard["slots"] for shard in listed}

    def storage(self, region: str, kind: str = "") -> Path:
        """A region's directory for `archive` or `backups`."""
        return self.shell.directory / f"storage-{self.generation}" / region / kind

    def region_key(self, region: str) -> Path:
        path = self.shell.directory / f"{region}.key"
        if not path.exists():
            path.touch(mode=0o600)
            path.write_text(f"{secrets.token_hex(32)}\n")
        return path

    def found(self, region: str, shard: int = 0, beside: Server | None = None, program: Path | None = None) -> Server:
        """Creates the first node of a shard. `beside` is a node of another shard that has the CA key."""
        node = self.create(region, program or self.program, ["--shard-of", str(beside.directory)] if beside else [])
        node.shard = shard
        self.nodes.append(node)
        return node

    def configure_shard(self, node: Server, seed: Server | None) -> None:
        """Adds the section `[shard]` that a restore needs. `seed` is a node of another shard."""
        if len(self.shards) > 1:
            node.configure(f'[shard]\nnumber = {node.shard}\nslots = "{self.shards[node.shard]}"')
            node.configure(f'seeds = "{seed.address}"' if seed else "")

    def join(self, region: str, shard: int = 0) -> Server:
        signer = self.signer(self.select(shard=shard))
        node = self.create(region, signer.program, inviter=signer)
        node.shard = shard
        self.nodes.append(node)
        return node

    def join_spare(self, region: str, inviter: Server) -> None:
        """`read_layout` adds it to the nodes once it belongs to a shard."""
        self.create(region, self.program, ["--spare"], inviter=inviter).stand_by()

    def join_remote(self) -> Server:
        self.remote = self.create(REMOTE_REGION, self.program, inviter=self.signer(self.nodes), invitation=["--remote"])
        return self.remote

    def next_node(self, region: str) -> tuple[Path, int]:
        """The directory and the first port of the next node that is created."""
        # wrong_clock.c finds a node's name below `cluster`.
        directory = self.shell.directory / "cluster" / f"{region}-{len(self.created) + 1}"
        directory.parent.mkdir(exist_ok=True)
        return directory, self.base_port + 4 * len(self.created)

    def create(self, region: str, program: Path, options: Sequence[str] = (), **joining: object) -> Server:
        directory, port = self.next_node(region)
        options = ["--jurisdictions", region.partition("-")[0], *options]
        node = Server(self.shell, program, directory, port, region, options=options, cluster=self.name, **joining)
        node.environment = self.environment
        self.created.append(node)
        if region != REMOTE_REGION:
            self.storage(region, "archive").mkdir(parents=True, exist_ok=True)
            node.configure(archive_section(url=self.storage(region, "archive"), location=region, interval_ms=200))
            node.serve_sql()
        if self.is_encrypted:
            node.configure(f'[encryption]\nprovider = "file"\nkey_file = "{self.region_key(region)}"')
        return node

    def signer(self, nodes: Sequence[Server]) -> Server:
        """One of the nodes that has the CA key. If none has it, the first one gets a copy."""
        if not any(node.has_ca_key for node in nodes):
            source = next(node for node in self.nodes if node.has_ca_key)
            self.shell.note(f"# copy authority.key from {source} to {nodes[0]}, and set authority_key_file")
            shutil.copy(source.directory / "authority.key", nodes[0].directory)
            config = nodes[0].config.read_text()
            nodes[0].config.write_text(config.replace("\n[link]\n", '\n[link]\nauthority_key_file = "authority.key"\n'))
            nodes[0].restart()
        return next(node for node in nodes if node.has_ca_key)

    def destroy(self, nodes: Sequence[Server]) -> None:
        self.nodes = [node for node in self.nodes if node not in nodes]
        if self.remote in nodes:
            self.remote = None
        for node in nodes:
            node.kill()
