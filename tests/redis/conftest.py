"""Fixtures of the Redis replacement tests. `LIGHTCONE` names the program under test."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from harness import Node, wait_until
from harness.fixtures import cluster, new_node, node, start_cluster  # noqa: F401
from harness.ports import port_block


@pytest.fixture
def server(node: Node) -> Node:  # noqa: F811
    """The only node of a cluster, started with the default settings."""
    node.start()
    return node


@pytest.fixture
def reference(tmp_path: Path) -> Iterator[redis.Redis]:
    """An empty `redis-server` on loopback."""
    with port_block() as port:
        command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", str(tmp_path)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            client = redis.Redis(host="127.0.0.1", port=port, decode_responses=True, socket_timeout=30, retry=None)
            try:
                wait_until(client.ping, "redis-server starts")
                yield client
            finally:
                process.terminate()
