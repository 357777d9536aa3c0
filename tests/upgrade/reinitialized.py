"""A cluster in which one node has its 512th incarnation, and so writes under a replica id that is ambiguous.

See "Replica ids" in docs/formats/data-directory.md."""

import json
import re
import shutil
from pathlib import Path

import cluster
from checks import Checks
from cluster import Cluster, Sizes, template
from commands import Lightcone
from golden_homes import client, eventually
from harness import wait_until
from mixture import commit, url
from polling import TIMEOUT_S
from rolling import Program
from rounds import equal

REGION, INCARNATION = "eu-west", 512


def upgrade(previous: Program | None, new: Program, home: Path, checks: Checks) -> None:
    """`previous` is a release below level 12, which reinitializes the node. Without it, the node's `identity` is edited."""
    print(f"-- reinitialized: {REGION} has incarnation {INCARNATION}", flush=True)
    cluster.TAKEN.clear()
    home.mkdir(parents=True)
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
        verify(nodes, new, home, checks)
    except Exception as error:  # noqa: BLE001 - any error is reported as a failure
        checks.hold(False, f"reinitialized: {type(error).__name__}: {error}")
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
        code, error = commit(previous, nodes.named("us-east"), ["region", "renew-node", str(node.number)])
        assert code == 0, error
    # Only an empty or copied directory takes the new incarnation.
    shutil.rmtree(node.data)


def write(nodes: Cluster, value: int) -> None:
    """Starts the stopped nodes, and writes in each region."""
    for node in nodes.nodes:
        if not node.running:
            nodes.start(node, Sizes())
    for node in nodes.nodes:
        eventually(lambda node=node: client(node).set(f"safe:{node.name}:{value}", value), f"{node.name} accepts writes")
    wait_until(lambda: equal({node.name: node.region.status() for node in nodes.nodes}), "the regions agree", TIMEOUT_S)


def back_up(nodes: Cluster, program: Program, place: Path) -> None:
    code, error = commit(program, nodes.named("us-east"), ["backup", "--region", "us-east", "--to", str(place)])
    assert code == 0, error


def verify(nodes: Cluster, new: Program, home: Path, checks: Checks) -> None:
    lightcone, node, other = Lightcone(new.binary), nodes.named(REGION), nodes.named("us-east")
    incarnation = int(re.search(r"incarnation (\d+)", (node.data / "identity").read_text())[1])
    keys = [client(each).dbsize() for each in nodes.nodes]
    checks.hold(incarnation >= INCARNATION and keys == [6] * 3, f"every region has all writes of incarnation {incarnation}: {keys}")

    def changes(*options: str) -> list[dict[str, str]]:
        return [json.loads(line) for line in lightcone.text("changes", "safe", "--at", url(other), *options)[1].splitlines()]

    cursor = changes()[-1]["cursor"]
    write(nodes, 3)
    regions = {event["key"]: event["region"] for event in changes(f"--cursor={cursor}") if event["event"] == "change"}
    wanted = {f"safe:{each.name}:3": each.name for each in nodes.nodes}
    checks.hold(regions == wanted, f"another node attributes each write to its region: {regions}")
    problems = [line for each in nodes.nodes for line in each.complaints()]
    checks.hold(not problems, f"no log has an error {problems[:1] or ''}".rstrip())

    back_up(nodes, new, home / "after")
    for name, count in (("before", 3), ("after", 9)):
        place = home / f"restored-{name}"
        shutil.copytree(node.home, place, ignore=shutil.ignore_patterns("data", "*.log"))
        code, restored, error = lightcone.json("restore", "--from", str(home / name), "--config", str(place / "node.toml"))
        is_right = code == 0 and (restored["keys"], restored["incarnation"]) == (count, incarnation + 1)
        checks.hold(is_right, f"the backup from {name} the upgrade is restored as the next incarnation {error}".rstrip())

    # The other nodes have low incarnations, so only the restored records show the numbering to them.
    nodes.end()
    for each in nodes.nodes:
        shutil.rmtree(each.data)
        code, _, error = lightcone.json("restore", "--from", str(home / "after"), "--config", str(each.home / "node.toml"))
        assert code == 0, error
    write(nodes, 4)
    keys = [client(each).dbsize() for each in nodes.nodes]
    checks.hold(keys == [12] * 3, f"a cluster that is restored from it accepts writes in every region: {keys}")
