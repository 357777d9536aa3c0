"""A node that runs out of file descriptors does not stop."""

import resource
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from harness.servers import Servers, running_servers, storage_sizes
from harness.waiting import TIMEOUT_S

FEW = 320
VALUE = "v" * 4000


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[Servers]:
    """Three regions, of which the first may have few files open."""
    with running_servers(tmp_path) as servers:
        servers.create_dev_cluster()
        servers.set("storage", **storage_sizes(1, 1, 1))
        servers.nodes[0].launcher = ["prlimit", f"--nofile={FEW}"]
        servers.start()
        yield servers


def test_clients_cannot_take_the_descriptors_of_the_journal(servers: Servers) -> None:
    node = servers.nodes[0]
    writer = node.redis()
    writer.set("before", "all of them")
    with ExitStack() as stack:
        idle = [stack.enter_context(socket.create_connection(("127.0.0.1", node.port), TIMEOUT_S)) for _ in range(FEW)]
        replies = [ping(connection) for connection in idle]
        served, refused = replies.count("+PONG\r\n"), sum("max number of clients" in reply for reply in replies)
        assert served > FEW / 4 and served + refused == FEW
        assert node.status()["pressure"]["clients_refused"] >= refused > 0
        assert int(writer.config_get("maxclients")["maxclients"]) == served + 1
        # The journal and the record store need many new files for these writes.
        for number in range(3000):
            writer.set(f"among many{number % 300}", VALUE)
        assert node.status()["takes_writes"]
    servers.wait_until(lambda: node.redis().ping(), "other clients are served")


def test_writes_resume_after_a_time_without_descriptors(servers: Servers) -> None:
    node = servers.nodes[0]
    writer = node.redis(socket_timeout=TIMEOUT_S)
    # Puts the row into memory. A read from the record store would wait for a descriptor instead of failing.
    writer.set("no descriptor", VALUE)
    # The open files stay open.
    usual = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (5, FEW))
    with pytest.raises(redis.ResponseError, match="^UNAVAILABLE"):
        # The journal needs a new segment after a tenth of these writes.
        for _ in range(3000):
            writer.set("no descriptor", VALUE)
    # In this time the node's own retries fail too.
    time.sleep(3)
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, usual)
    servers.wait_until(lambda: node.redis().set("after all", VALUE), "writes resume by themselves")
    # The record store tries again a moment after the journal.
    servers.wait_until(lambda: node.status()["trouble"] == "", "the node reports no trouble")
    servers.wait_converged()


def ping(connection: socket.socket) -> str:
    try:
        connection.sendall(b"PING\r\n")
        return connection.recv(200).decode()
    except OSError as error:
        return str(error)
