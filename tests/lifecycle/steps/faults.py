"""Faults, which last until the step `heal`. At most one node has a fault, and at most one pair of regions is cut."""

import itertools
import json
from collections.abc import Sequence

from context import Run
from data.documents import Document
from harness.clocks import shift_clock
from model import Record
from server import Server

from .registry import step


def victims(run: Run) -> list[Server]:
    """During a cut, only a node of its two regions may fail, so that a majority stays directly connected."""
    if run.cluster.serving != run.cluster.nodes:
        return []
    return [node for node in run.cluster.nodes if not run.cluster.cut or node.region in run.cluster.cut]


def peers(run: Run, node: Server) -> list[Server]:
    return [other for other in run.cluster.select(shard=node.shard) if other != node]


def break_node(run: Run, candidates: Sequence[Server], fault: str) -> Server:
    node = run.random.choice(candidates)
    node.fault = fault
    run.faults.callback(setattr, node, "fault", None)
    return node


def expect_alarm(run: Run, nodes: Sequence[Server], alarm: str) -> None:
    def silent() -> list[Server]:
        return [node for node in nodes if not any(name.startswith(alarm) for name in node.alarms())]

    run.until(f"these nodes raise the alarm {alarm}", silent)


def expect_loss_alarm(run: Run, node: Server) -> None:
    """A node with a neighbour is reported only after a minute, which a seed has no time for."""
    if run.cluster.select(node.region, node.shard) == [node]:
        expect_alarm(run, peers(run, node), f"region-lost:{node.region}")


@step(when=victims, during_faults=True, before_upgrade=True)
def kill(run: Run) -> None:
    node = break_node(run, victims(run), "killed")
    node.kill()
    run.faults.callback(node.start)
    expect_loss_alarm(run, node)
    write_through_another_shard(run, node)


@step(when=lambda run: len(run.cluster.nodes) == 2 and len(run.cluster.shards) == 1, weight=4)
def continue_alone(run: Run) -> None:
    """Either of two nodes crashes. The other has every commit, and takes writes again after the operator's command."""
    lost = break_node(run, run.cluster.nodes, "killed")
    (survivor,) = peers(run, lost)
    run.until("both nodes are copies", lambda: uncounted_nodes(survivor))
    lost.kill()
    run.faults.callback(lost.start)
    survivor.cli("region", "continue-alone")
    if run.model.tables["default"].follows:
        key = f"alone:{next(run.numbers)}"
        run.execute(survivor, ("SET", key, survivor.name))
        run.faults.callback(run.model.records.__setitem__, key, Record(("GET", key), survivor.name))


def uncounted_nodes(asked: Server) -> list[dict]:
    nodes = [node for region in asked.get("/v1/regions")["regions"] for node in region["nodes"]]
    return [node for node in nodes if node["state"] in ("joining", "behind")]


def write_through_another_shard(run: Run, lost: Server) -> None:
    """The region still serves the shard of a lost node, as long as the shard has its majority."""
    entrances = [node for node in run.cluster.select(lost.region) if node.shard != lost.shard]
    if entrances and len(peers(run, lost)) >= 2 and run.cluster.is_upgraded and not run.cluster.cut:
        key = f"forwarded:{run.cluster.tag_in(lost.shard)}:{next(run.numbers)}"
        run.execute(run.random.choice(entrances), ("SET", key, lost.name))
        run.faults.callback(run.model.records.__setitem__, key, Record(("GET", key), lost.name))


@step(when=lambda run: len(run.cluster.nodes) > len(run.cluster.shards), before_upgrade=True)
def isolate(run: Run) -> None:
    """The isolated node still accepts a write to an active-active table, which all nodes must have after the partition."""
    node = break_node(run, [node for node in run.cluster.nodes if peers(run, node)], "isolated")
    cut_links(run, [node], peers(run, node))
    key = f"logbook:{run.cluster.tag_in(node.shard)}:{next(run.numbers)}"
    run.execute(node, ("SET", key, node.name))
    run.faults.callback(run.model.records.__setitem__, key, Record(("GET", key), node.name))
    if run.cluster.is_upgraded:
        patch_on_both_sides(run, f"{key}:json", [node, run.random.choice(peers(run, node))])
    expect_loss_alarm(run, node)


def patch_on_both_sides(run: Run, key: str, sides: Sequence[Server]) -> None:
    """Each side creates the same document and object, with a member of its own."""
    for node in sides:
        run.execute(node, ("JSON.MERGE", key, "$", json.dumps({"seen": {node.name: True}})))
    merged = Document(("JSON.GET", key), {"seen": {node.name: True for node in sides}})
    run.faults.callback(run.model.records.__setitem__, key, merged)


def relayed_pairs(run: Run) -> list[tuple[str, str]]:
    """The pairs of regions for which a third one can relay every write, because it stores all tables that they share."""

    def can_relay(third: str, pair: tuple[str, str]) -> bool:
        shared = [table for table in run.model.tables.values() if all(map(table.allows, pair))]
        return third not in pair and all(table.allows(third) for table in shared)

    regions = run.cluster.regions
    return [pair for pair in itertools.combinations(regions, 2) if any(can_relay(third, pair) for third in regions)]


@step(when=relayed_pairs, weight=1.5)
def cut_link(run: Run) -> None:
    """The two regions still reach each other through a third."""
    run.cluster.cut = one, other = run.random.choice(relayed_pairs(run))
    run.faults.callback(setattr, run.cluster, "cut", None)
    for shard in run.cluster.shards:
        cut_links(run, run.cluster.select(one, shard), run.cluster.select(other, shard))


def cut_links(run: Run, ones: Sequence[Server], others: Sequence[Server]) -> None:
    def set_links(is_cut: bool) -> None:
        run.shell.note(f"# {'cut' if is_cut else 'heal'} the links between {ones} and {others}")
        for senders, receivers in ((ones, others), (others, ones)):
            body = json.dumps({"links": [{"peer": receiver.id, "cut": is_cut} for receiver in receivers]})
            for sender in senders:
                status, answer = sender.http("POST", "/emulation", {"Content-Type": "application/json"}, body)
                assert status == 204, f"{sender} refuses {body}: {answer}"

    set_links(True)
    run.faults.callback(set_links, False)


def outvoted_clocks(run: Run) -> list[Server]:
    return [node for node in run.cluster.nodes if len(peers(run, node)) >= 2]


@step(when=outvoted_clocks)
def wrong_clock(run: Run) -> None:
    node = break_node(run, outvoted_clocks(run), "clock")
    set_clock(run, node, run.random.choice([-3600, 3600]))
    run.faults.callback(set_clock, run, node, 0)
    expect_alarm(run, [node], "clock")


def set_clock(run: Run, node: Server, offset_s: int) -> None:
    run.shell.note(f"# set the clock of {node} to {offset_s:+} s")
    shift_clock(node.environment, node.directory, offset_s)


@step(when=lambda run: not run.cluster.is_healthy, weight=5, during_faults=True, before_upgrade=True)
def heal(run: Run) -> None:
    run.faults.close()
