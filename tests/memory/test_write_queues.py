"""Writes that wait for the disk or for a slow peer take bounded memory, and readers are served meanwhile."""

import random

from bystander import bystander
from harness.pipeline import Pipeline
from harness.servers import MIB, Server, Servers
from limits import QUEUE_MIB, SLACK_MIB
from resident import Watch
from rude import Rude


def test_writes_beyond_the_journals_queue_are_acknowledged(node: Server) -> None:
    """Five clients write 8 MB each, and 16 MiB may wait for the disk. The Rust tests of `WriteQueue` cover the wait itself."""
    request = b"*3\r\n$3\r\nSET\r\n$5\r\nheavy\r\n$8000000\r\n" + b"h" * 8_000_000 + b"\r\n"
    writers = [Rude(node.port) for _ in range(5)]
    with bystander(node.port, writes=False):
        for _ in range(4):
            # The last bytes complete all requests at the same moment.
            for part in (request[:-1], request[-1:]):
                for writer in writers:
                    writer.send(part)
            assert {writer.line() for writer in writers} == {b"+OK\r\n"}
    assert node.status()["pressure"]["writes_refused"] == 0
    for writer in writers:
        writer.close()


def test_a_slow_peer_takes_bounded_memory_and_gets_everything(servers: Servers, node: Server) -> None:
    far = servers.nodes[1]
    # The rows, their store and the allocator reach their size for this load before the measurement.
    write(node, 96)
    servers.wait_converged()
    node.set_link(far, one_way_ms=5.0, bandwidth_bytes_per_s=200_000)
    with Watch(node.process.pid) as watch, bystander(node.port, writes=False):
        write(node, 512)
        assert node.status()["memory"]["links_queued_bytes"] <= 2 * QUEUE_MIB * MIB
    # The queues of two links, the data in flight in QUIC, and rows on their way to the disk, whose pages the allocator
    # returns late. Up to 180 MiB were seen, and no more after 1 GiB than after 256 MiB.
    watch.assert_growth_below(2 * QUEUE_MIB + 38 + 2 * SLACK_MIB, 512)
    node.set_link(far, bandwidth_bytes_per_s=None)
    servers.wait_converged()


def write(node: Server, mib: int) -> None:
    """Overwrites the same 64 keys, four at a time."""
    piece = random.randbytes(256 << 10)
    with Pipeline(node.port) as pipeline:
        for number in range(mib):
            pipeline.run([("SET", f"piece{(number * 4 + k) % 64}", number.to_bytes(4, "big") + piece) for k in range(4)])
