"""A `lightcone dev --shards N` cluster. Nodes are named as `lightcone fault` names them: `us-east/s1`, `us-east/s1/2`."""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import redis
from harness import Cluster
from harness.ports import port_block
from redis.crc import key_slot


class Sharded(Cluster):
    def __init__(self, directory: Path, base_port: int, regions: Sequence[str], shards: int, nodes_per_region: int = 1):
        self.shards, self.nodes_per_region = shards, nodes_per_region
        options = ("--shards", str(shards), "--rtt-scale", "0.1")
        super().__init__(Path(os.environ["LIGHTCONE"]).resolve(), directory, base_port, regions, nodes_per_region, options)
        self.nodes = [f"{region}/s{shard}" for region in regions for shard in range(shards)]

    def resp_port(self, node: str) -> int:
        region, shard, number = [*node.split("/"), "", ""][:3]
        seat = int(shard[1:] or 0) * self.nodes_per_region + int(number or 1) - 1
        return self.base_port + 1 + self.regions.index(region) + 100 * seat

    def directory(self, node: str) -> Path:
        region, shard, number = [*node.split("/"), "", ""][:3]
        return self.data / ".".join(part for part in (region, number, shard) if part not in ("", "1", "s0"))

    def direct(self, node: str, **options: Any) -> redis.Redis:
        """A plain client of the listener for cluster clients. It sees one shard, and its `MOVED`."""
        return redis.Redis(port=self.resp_port(node) + 25, decode_responses=True, retry=None, **options)

    def key(self, shard: int, prefix: str) -> str:
        """A key that begins with `prefix` and belongs to a shard."""
        keys = (f"{prefix}{number}" for number in count())
        return next(key for key in keys if key_slot(key.encode()) * self.shards // 16384 == shard)


@contextmanager
def sharded(
    directory: Path, regions: Sequence[str] = ("us-east", "eu-west"), shards: int = 2, nodes_per_region: int = 1
) -> Iterator[Sharded]:
    with port_block(nodes_per_region) as base_port:
        cluster = Sharded(directory, base_port, regions, shards, nodes_per_region)
        try:
            cluster.wait_ready()
            yield cluster
        finally:
            cluster.stop()
