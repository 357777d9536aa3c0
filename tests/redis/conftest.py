"""Fixtures of the Redis replacement tests. `LIGHTCONE` names the program under test."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from harness import Node, wait_until
from harness.fixtures import cluster, new_node, node, start_cluster  # noqa: F401
from harness.ports import port_block
from migration import Start, running_redis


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


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def start_redis(stack: ExitStack, tmp_path: Path) -> Start:
    """Starts servers, each in the directory named after its port. `file` is an RDB file to load."""
    first = stack.enter_context(port_block())
    ports = iter(range(first, first + 100))

    def start(*options: str, variable: str | None = None, file: Path | None = None) -> int:
        port = next(ports)
        if file:
            (tmp_path / str(port)).mkdir()
            file.rename(tmp_path / str(port) / "dump.rdb")
        if "--cluster-enabled" in options:
            options += ("--cluster-port", str(port + 100))
        stack.enter_context(running_redis(tmp_path / str(port), port, *options, variable=variable))
        return port

    return start


@pytest.fixture
def target(server: Node) -> int:
    wait_until(lambda: server.redis().rpush("ready", 1), "the node has the newest format level")
    server.redis().delete("ready")
    return server.port
