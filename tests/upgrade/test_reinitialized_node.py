"""A cluster in which one node has its 512th incarnation, and so writes under a replica id that is ambiguous.

See "Replica ids" in docs/formats/data-directory.md."""

import json
import re
import shutil
from pathlib import Path

import pytest
from cluster import Cluster, Sizes, template
from golden_homes import client
from harness import wait_until
from mixture import url
from programs import Program, new_program
from rounds import equal

pytestmark = pytest.mark.usefixtures("crash_ports")

REGION, INCARNATION = "eu-west", 512


@pytest.mark.short
def test_a_node_whose_identity_has_that_incarnation(tmp_path: Path) -> None:
    upgrade(None, tmp_path)


def test_a_node_that_an_earlier_release_has_reinitialized(previous: Program, tmp_path: Path) -> None:
    if previous.has_handovers():
        pytest.skip("only releases below level 12 create such an incarnation")
    upgrade(previous, tmp_path)


def upgrade(previous: Program | None, home: Path) -> None:
    """`previous` reinitializes the node. Without it, the node's `identity` is edited."""
    new = new_program()
    first = previous or new
    template(first.binary, home / "cluster", [["safe", "--ack", "majority"]])
    nodes = Cluster(first.binary, home / "cluster")
    try:
        reinitialize(nodes, previous)
        write(nodes, 1)
        back_up(nodes, first, home / "before")
        for node in nodes.nodes:
            node.kill()
            node.binary = new.binary
        write(nodes, 2)
        verify(nodes, new, home)
    finally:
        nodes.end()


def reinitialize(nodes: Cluster, previous: Program | None) -> None:
    node = nodes.named(REGION)
    if previous is None:
        identity = node.data / "identity"
        identity.write_text(re.sub(r"incarnation \d+", f"incarnation {INCARNATION}", identity.read_text()))
        return
    for other in nodes.others(node):
        nodes.start(other, Sizes())
    for _ in range(INCARNATION):
        previous.commit("region", "renew-node", node.number, "--at", url(nodes.named("us-east")))
    # Only an empty or copied directory takes the new incarnation.
    shutil.rmtree(node.data)


def write(nodes: Cluster, value: int) -> None:
    """Starts the stopped nodes, and writes in each region."""
    for node in nodes.nodes:
        if not node.running:
            nodes.start(node, Sizes())
    for node in nodes.nodes:
        wait_until(lambda node=node: client(node).set(f"safe:{node.name}:{value}", value), f"{node.name} accepts writes")
    wait_until(lambda: equal({node.name: node.region.status() for node in nodes.nodes}), "the regions agree")


def back_up(nodes: Cluster, program: Program, place: Path) -> None:
    program.commit("backup", "--region", "us-east", "--to", place, "--at", url(nodes.named("us-east")))


def verify(nodes: Cluster, new: Program, home: Path) -> None:
    node, other = nodes.named(REGION), nodes.named("us-east")
    incarnation = int(re.search(r"incarnation (\d+)", (node.data / "identity").read_text())[1])
    assert incarnation >= INCARNATION
    assert [client(each).dbsize() for each in nodes.nodes] == [6] * 3

    def changes(*options: str) -> list[dict[str, str]]:
        return [json.loads(line) for line in new.run("changes", "safe", "--at", url(other), *options).stdout.splitlines()]

    cursor = changes()[-1]["cursor"]
    write(nodes, 3)
    regions = {event["key"]: event["region"] for event in changes(f"--cursor={cursor}") if event["event"] == "change"}
    assert regions == {f"safe:{each.name}:3": each.name for each in nodes.nodes}
    assert not [line for each in nodes.nodes for line in each.complaints()]

    back_up(nodes, new, home / "after")
    for name, count in (("before", 3), ("after", 9)):
        place = shutil.copytree(node.home, home / f"restored-{name}", ignore=shutil.ignore_patterns("data", "*.log"))
        restored = new.json("restore", "--from", home / name, "--config", place / "node.toml")
        assert (restored["keys"], restored["incarnation"]) == (count, incarnation + 1)

    # The other nodes have low incarnations, so only the restored records show the numbering to them.
    nodes.end()
    for each in nodes.nodes:
        shutil.rmtree(each.data)
        new.json("restore", "--from", home / "after", "--config", each.home / "node.toml")
    write(nodes, 4)
    assert [client(each).dbsize() for each in nodes.nodes] == [12] * 3
