"""Consensus tables are strictly serializable under faults, and the checker rejects tables with weaker dials."""

import time
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest
from harness import Cluster, wait_until
from harness.clocks import clock_environment
from harness.cluster import THREE_REGIONS
from histories import Workload
from nemesis import Nemesis
from primaries import temporary

Start = Callable[..., Cluster]
FIVE_REGIONS = (*THREE_REGIONS, "us-west", "eu-central")
FAULTS = ("kill", "pause", "one_way_partition", "wrong_clock", "move", "isolate")
# Shorter than a lease, long enough for a failover, and long enough for work on the new primary.
FAULTS_LAST_S = (0.5, 2.5, 4)


def create_tables(cluster: Cluster, preset: str) -> list[str]:
    """Returns a key prefix for each primary."""
    cluster.create_table("users", "--preset", "external", "--home", "segment(2)")
    cluster.create_table("stock", "--preset", preset, "--home", "eu-west")
    return [f"users:{region}:" for region in THREE_REGIONS] + ["stock:"]


def assert_serializable(workload: Workload, directory: Path) -> None:
    workload.finish()
    verdict = workload.check(directory / "history.jsonl")
    print(workload.counts, verdict.stdout)
    assert verdict.returncode == 0, verdict.stdout + verdict.stderr
    assert workload.wrong_totals == []
    assert all(workload.counts[what] for what in ("several primaries", "transfers", "audits")), workload.counts


def assert_rejected(workload: Workload, directory: Path, anomalies: Sequence[str]) -> None:
    verdict = workload.check(directory / "weakened.jsonl")
    assert verdict.returncode == 1 and any(anomaly in verdict.stdout for anomaly in anomalies), verdict


@pytest.mark.short
def test_a_failover_keeps_transactions_serializable_and_stale_reads_are_found(
    start_cluster: Start, tmp_path: Path
) -> None:
    cluster = start_cluster(options=("--rtt-scale", "0.3"))
    prefixes = create_tables(cluster, "external")
    cluster.create_table("stale", "--preset", "external", "--home", "eu-west", "--read", "eventual")
    for region in ("us-east", "eu-west"):
        cluster.fault("slow", region, "ap-northeast", "--rtt-ms", "500")
    for attempt in range(10):
        with Workload(cluster, [f"stale:{attempt}."]) as weakened:
            # Only a read in the slow region can be stale, and only if it closely follows a write of its key.
            weakened.wait_for_more("reads in ap-northeast", count=12)
        if weakened.check(tmp_path / "weakened.jsonl").returncode:
            break
    cluster.fault("heal", "--no-wait")
    assert_rejected(weakened, tmp_path, ["realtime"])

    with Workload(cluster, prefixes) as workload:
        workload.wait_for_more("several primaries")
        with Nemesis(cluster, "stock", seed=0).kill("eu-west"):
            wait_for_failover(cluster, "stock")
            workload.wait_for_more("several primaries")
    assert_serializable(workload, tmp_path)


def wait_for_failover(cluster: Cluster, table: str) -> None:
    wait_until(lambda: temporary(cluster, table, "us-east"), f"{table} fails over")


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("regions", "nodes", "preset"),
    [
        (THREE_REGIONS, 1, "external"),
        (THREE_REGIONS, 1, "global"),
        (THREE_REGIONS, 2, "global"),
        (FIVE_REGIONS, 1, "external"),
    ],
    ids=["three-regions", "global", "two-nodes", "five-regions"],
)
def test_transactions_are_serializable_under_every_fault(
    start_cluster: Start, tmp_path: Path, regions: Sequence[str], nodes: int, preset: str
) -> None:
    options, environment = ("--rtt-scale", "0.3"), clock_environment(tmp_path)
    cluster = start_cluster(regions=regions, nodes_per_region=nodes, options=options, environment=environment)
    nemesis = Nemesis(cluster, "stock", seed=time.time_ns())
    schedule = [(fault, lasts_s) for fault in FAULTS for lasts_s in FAULTS_LAST_S]
    nemesis.random.shuffle(schedule)
    with Workload(cluster, create_tables(cluster, preset)) as workload:
        for fault, lasts_s in schedule:
            workload.wait_for_more("several primaries")
            node = nemesis.random.choice(cluster.nodes)
            print(f"line {len(workload.history)}: {fault} {node} for {lasts_s} s")
            with getattr(nemesis, fault)(node):
                time.sleep(lasts_s)
        workload.wait_for_more("several primaries")
    assert_serializable(workload, tmp_path)


def test_writes_that_a_failover_discards_are_found(start_cluster: Start, tmp_path: Path) -> None:
    cluster = start_cluster(options=("--rtt-scale", "0.3"))
    cluster.create_table("lossy", "--home", "eu-west", "--ack", "local", "--read", "strong")
    with Workload(cluster, ["lossy:"]) as weakened:
        weakened.wait_for_more()
        with Nemesis(cluster, "lossy", seed=0).isolate("eu-west"):
            wait_for_failover(cluster, "lossy")
            weakened.wait_for_more()
    weakened.finish()
    assert_rejected(weakened, tmp_path, ["incompatible-order", "realtime"])
