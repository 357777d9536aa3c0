"""This release opens the data directories of three regions that each earlier release wrote: see `golden.py`."""

import json
import shutil
from pathlib import Path
from typing import Any

import golden_homes
import pytest
from cluster import Cluster, Node, Sizes, pass_for_the_first, template
from discards import Journals, discarded_ranges
from golden import GOLDEN, PLACED, agreed, seen, unpack
from golden_homes import client
from harness import wait_until
from journal import Reader
from mixture import takes
from programs import new_program

pytestmark = [pytest.mark.short, pytest.mark.usefixtures("crash_ports")]

RELEASES = sorted(path.stem for path in GOLDEN.glob("*.json"))
assert RELEASES


@pytest.mark.parametrize("release", RELEASES)
def test_the_directories_have_the_same_contents_and_stay_usable(release: str, tmp_path: Path) -> None:
    expected = json.loads((GOLDEN / f"{release}.json").read_text())
    has_homes = "stranded" in expected["us-east"]
    cluster = unpacked(release, tmp_path / "cluster")
    journals = Journals({table: ("eu-west", "us-east") for table in (PLACED, "bull")})
    for node in cluster.nodes:
        assert not [finding for record in Reader(node.data).new_records() for finding in journals.add(node.name, record)]
    try:
        # No other node can have sent this one its contents.
        first = cluster.nodes[-1]
        cluster.start(first, Sizes(), alone=True)
        wait_until(lambda: status(first), f"{first.name} starts")
        assert_unchanged(first, expected, has_homes)
        first.stop()
        for node in cluster.nodes:
            cluster.start(node, Sizes())
        wait_until(lambda: all(status(node)["takes_writes"] for node in cluster.nodes), "all regions accept writes")
        wait_until(lambda: agreed(cluster.nodes), "the regions agree")
        for node in cluster.nodes:
            # Once the regions hear each other, they remove expired stored replies, and may fail over.
            assert_unchanged(node, expected, has_homes, ("digest", "keys", "vector") if has_homes else ())
        if has_homes:
            golden_homes.continues(cluster)
        assert_writes_continue(cluster, expected)
        if has_homes:
            assert_emptied_entries_are_discarded(cluster, journals)
    finally:
        cluster.end()


def unpacked(release: str, home: Path) -> Cluster:
    # Certificates and configurations are generated for each run: none are stored in the repository.
    template(new_program().binary, home, [])
    for data in home.glob("*/data"):
        shutil.rmtree(data)
    unpack(GOLDEN / f"{release}.tar.xz", home)
    for data in home.glob("*/data"):
        pass_for_the_first(data)
    return Cluster(new_program().binary, home)


def status(node: Node) -> dict[str, Any]:
    assert not node.ended_by_itself()
    return node.region.status()


def assert_unchanged(node: Node, expected: dict[str, Any], has_homes: bool, changing: tuple[str, ...] = ()) -> None:
    found = json.loads(json.dumps(seen(node, has_homes)))
    found["tables"] = known(expected[node.name]["tables"], found["tables"])
    for name, value in expected[node.name].items():
        if name not in changing:
            assert found.get(name) == value, f"{name} of {node.name}"
    assert takes(node, expected["session"])


def known(expected: Any, found: Any) -> Any:
    """Leaves out the members that the earlier release did not have."""
    if isinstance(expected, dict) and isinstance(found, dict):
        return {name: known(expected[name], value) for name, value in found.items() if name in expected}
    return found


def assert_writes_continue(cluster: Cluster, expected: dict[str, Any]) -> None:
    for node in cluster.nodes:
        client(node).incr("counter")
        client(node).sadd("set", f"new in {node.name}")
    count = int(expected[cluster.nodes[0].name]["contents"]["counter"][0]) + len(cluster.nodes)
    wait_until(lambda: all(client(node).get("counter") == str(count) for node in cluster.nodes), f"the counter is {count}")
    wait_until(lambda: agreed(cluster.nodes), "the regions agree again")
    for node in cluster.nodes:
        assert not status(node)["counters"]["alarms"]
        assert not node.complaints()


def assert_emptied_entries_are_discarded(cluster: Cluster, journals: Journals) -> None:
    """The directories have a failover, so they also test the rule that the rolling upgrade applies to emptied entries."""
    ranges = discarded_ranges(cluster, cluster.nodes[0])
    assert journals.emptied and not journals.unexplained(ranges)
    of_another_table = {"other": [each for listed in ranges.values() for each in listed]}
    assert len(journals.unexplained(of_another_table)) == len(journals.emptied)
