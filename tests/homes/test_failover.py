"""The primary changes under load, by planned moves and by failovers. Clients of the surviving regions see no error."""

import math
import statistics
import time
from collections.abc import Iterator

import pytest
from harness import Cluster, wait_until
from home_tables import (
    AUTOMATIC,
    EAST,
    HOME,
    REGIONS,
    WEST,
    call,
    converged_count,
    create,
)
from increments import Load, Outcomes

pytestmark = pytest.mark.usefixtures("no_logged_errors")

# Two regions have each write of SAFE before it is acknowledged. For QUICK, only the primary has it.
SAFE, QUICK = "invoices", "calls"
# No write gives up because the machine is slow. `measure_failover.py` times failovers, with the default timeout.
PATIENT = [*AUTOMATIC, "--ack-timeout-ms", "30000"]
TIMEOUT_S = 60


def test_planned_moves_lose_no_write_and_cause_no_error(cluster: Cluster) -> None:
    create(cluster, "seats", *PATIENT)
    # No pipelines, so that the longest wait is that of one write.
    with Load(cluster, REGIONS, "seats:sold", [1] * 6) as load:
        for change in (
            f"home move seats --to {WEST}",
            f"home move seats --to {EAST}",
            "table alter seats --writers any",
            f"table alter seats --home {HOME}",
        ):
            load.wait_for_more(REGIONS)
            cluster.cli(*change.split(), node=HOME)
        load.wait_for_more(REGIONS)
    print("longest wait:", ", ".join(f"{load.outcomes(region).pause_s * 1000:.0f} ms in {region}" for region in REGIONS))
    outcomes = load.outcomes()
    assert outcomes.sums
    assert not outcomes.errors, outcomes
    assert converged_count(cluster, "seats:sold") == len(outcomes.sums)


@pytest.fixture(scope="module")
def pauses_s(cluster: Cluster) -> Iterator[list[float]]:
    """Creates the tables for the kills, and collects the time from each kill to the first write that succeeds after it."""
    create(cluster, SAFE, *PATIENT, "--ack", "regions(2)")
    create(cluster, QUICK, *PATIENT)
    pauses: list[float] = []
    yield pauses
    if pauses:
        p99 = sorted(pauses)[math.ceil(len(pauses) * 0.99) - 1]
        print(f"{len(pauses)} failovers: median {statistics.median(pauses):.2f} s, p99 {p99:.2f} s, maximum {max(pauses):.2f} s")


def test_a_killed_primary_is_replaced_and_no_acknowledged_write_is_lost(cluster: Cluster, pauses_s: list[float], kill: int) -> None:
    home = move_tables(cluster, to_leader=kill % 2 == 0)
    others = [region for region in REGIONS if region != home]
    safe_key, quick_key = f"{SAFE}:{kill}", f"{QUICK}:{kill}"
    with Load(cluster, REGIONS, safe_key, [1, 1]) as safe, Load(cluster, REGIONS, quick_key, [1, 1]) as quick:
        safe.wait_for_more(REGIONS)
        cluster.fault("kill", home)
        killed = time.monotonic()
        wait_until(lambda: call(cluster, others[kill % 2], "INCR", f"{SAFE}:probe"), "writes resume", TIMEOUT_S)
        pauses_s.append(time.monotonic() - killed)
        safe.wait_for_more(others)
        quick.wait_for_more(others)
    cluster.fault("start", home)
    survivors = Outcomes.together(load.outcomes(region) for load in (safe, quick) for region in others)
    assert not survivors.errors, survivors
    safe.outcomes().assert_counted_once(converged_count(cluster, safe_key))
    assert_replay_restores(cluster, others[0], quick_key, quick.outcomes())


def move_tables(cluster: Cluster, to_leader: bool) -> str:
    """Moves both tables to the Raft leader's region, or to another. A failed leader must be replaced before its tables can be."""
    leader = cluster.http("GET", "/status", node=HOME)[1]["control_plane"]["leader"]
    home = next(region for region in REGIONS if (region == leader) == to_leader)
    for table in SAFE, QUICK:
        move = ("home", "move", table, "--to", home)
        wait_until(lambda move=move: cluster.run(*move, node=HOME).returncode == 0, f"{table} moves to {home}", TIMEOUT_S)
    return home


def assert_replay_restores(cluster: Cluster, region: str, key: str, outcomes: Outcomes) -> None:
    """The old primary lists its stranded writes some time after its start, so the replay is repeated until none is missing."""
    acknowledged = len(outcomes.sums)

    def is_restored() -> bool:
        cluster.run("stranded", "replay", "--table", QUICK, node=region)
        return int(call(cluster, region, "GET", key)) >= acknowledged

    wait_until(is_restored, f"{key} has its {acknowledged} acknowledged increments", TIMEOUT_S)
    assert converged_count(cluster, key) <= acknowledged + outcomes.unknown, outcomes
    assert not outcomes.wrong, outcomes
