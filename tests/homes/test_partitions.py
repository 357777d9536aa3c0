"""The home region is partitioned: each write is applied once, or its client gets an error that says what is known."""

import random
import time

import pytest
import redis
from harness import Cluster
from home_tables import (
    AUTOMATIC,
    EAST,
    HOME,
    MANUAL,
    REMOTE,
    WEST,
    call,
    converged_count,
    create,
    error_code,
)
from increments import Load

pytestmark = pytest.mark.usefixtures("no_logged_errors")

# How long a write waits for its primary. After it was forwarded, the same time makes its outcome unknown.
TIMEOUT = ["--ack-timeout-ms", "600"]
# A primary stops after 1 s without a majority.
LEASE_S = 1.5
# The pipeline length of each client in a region. An increment takes a round trip, so there are many clients.
WIDTHS = [1] * 30 + [5] * 10
# A short partition delays a reply, and a longer one makes the outcome unknown. The longest ends the link, and writes are refused.
PARTITIONS_S = [0.1, 0.3, 1.4, 4]


def test_an_isolated_primary_acknowledges_only_what_its_dials_allow(cluster: Cluster) -> None:
    create(cluster, "replaced", *AUTOMATIC)
    create(cluster, "alone", *MANUAL)
    create(cluster, "careful", *MANUAL, "--ack", "regions(2)")
    create(cluster, "patient", *AUTOMATIC, "--ack-timeout-ms", "20000")
    for table in "replaced", "alone", "careful":
        call(cluster, HOME, "INCR", f"{table}:all")
        cluster.cli("table", "alter", table, *TIMEOUT, node=HOME)
    cluster.fault("cut", HOME)
    time.sleep(LEASE_S)
    assert error_code(cluster, HOME, "INCR", "replaced:all") == "NOHOME"
    assert call(cluster, HOME, "INCR", "alone:all") == 2
    # The cached reply of a retry must not hide that no other region has the write.
    for _ in range(2):
        assert error_code(cluster, HOME, "WITH", "ID", "once", "INCR", "careful:all") == "NOACK"
    assert error_code(cluster, HOME, "WITH", "READ", "strong", "GET", "alone:all") in (None, "NOHOME")
    # The table's timeout is longer than the client's, but a node that knows that it has no majority does not wait.
    with cluster.redis(HOME, socket_timeout=15) as client, pytest.raises(redis.ResponseError, match="NOHOME"):
        client.pipeline(transaction=True).incr("patient:all").incr("patient:all").execute()
    cluster.fault("heal")
    assert converged_count(cluster, "patient:all") == 0


def test_forwarded_increments_count_once_through_partitions(cluster: Cluster, choice: random.Random, pytestconfig: pytest.Config) -> None:
    """Requests are always in flight, so every partition comes between some request and its reply."""
    create(cluster, "visits", *MANUAL, *TIMEOUT)
    # A failover discards the writes that only the old primary has, so two regions must acknowledge each write.
    create(cluster, "clicks", *AUTOMATIC, *TIMEOUT, "--ack", "regions(2)")
    count = pytestconfig.getoption("increments")
    loads = {key: Load(cluster, REMOTE, key, WIDTHS, count) for key in ("visits:all", "clicks:all")}
    with loads["visits:all"], loads["clicks:all"]:
        partitions = partition_until_done(cluster, list(loads.values()), choice)
    for key, load in loads.items():
        print(f"{key}: {load.outcomes()} through {partitions} partitions")
        load.outcomes().assert_counted_once(converged_count(cluster, key))
    print(f"clicks had {len(cluster.json('table', 'history', 'clicks', node=HOME)['history']) - 1} failovers")


def partition_until_done(cluster: Cluster, loads: list[Load], choice: random.Random) -> int:
    """Repeatedly partitions the home from one region or both. Returns the number of partitions."""

    def is_done() -> bool:
        return all(load.is_over for load in loads)

    partitions = 0
    while not is_done():
        time.sleep(choice.uniform(0.3, 1.5))
        cluster.fault("cut", HOME, *choice.choice([[], [WEST], [EAST]]))
        end = time.monotonic() + choice.choice(PARTITIONS_S)
        while time.monotonic() < end and not is_done():
            time.sleep(0.02)
        cluster.fault("heal", "--no-wait")
        partitions += 1
    cluster.fault("heal")
    return partitions
