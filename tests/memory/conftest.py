"""Fixtures of the tests for memory limits. Each test has new processes, because freed memory would hide their growth."""

import resource
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.servers import Server, Servers, running_servers
from limits import set_limits


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[Servers]:
    """Three regions with small limits."""
    # One test opens a thousand connections. The servers inherit this limit.
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 8192), hard))
    with running_servers(tmp_path) as servers:
        servers.create_dev_cluster()
        set_limits(servers)
        servers.start()
        servers.nodes[0].redis().set("bystander", "00000000")
        yield servers


@pytest.fixture
def node(servers: Servers) -> Server:
    """The node that the clients use."""
    return servers.nodes[0]
