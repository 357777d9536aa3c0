"""A home with `failover=manual` is permanently lost. Writes are refused until an operator fails over or removes the region."""

import json

from harness import Cluster, wait_until
from home_tables import (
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

KEY = "tickets:all"
WIDTHS = [1] * 8
# Increments that are acknowledged before the loss, and again after it.
MANY = 100
# Increments that the home acknowledges while it is partitioned.
ISOLATED = 5
# Nothing here measures speed. Each condition usually holds within seconds.
TIMEOUT_S = 90


def test_the_other_regions_continue_from_the_writes_that_they_have(cluster: Cluster) -> None:
    create(cluster, "tickets", *MANUAL, "--ack-timeout-ms", "600")
    create(cluster, "payments", *MANUAL, "--ack", "regions(2)")
    create(cluster, "guests", *MANUAL)
    with Load(cluster, REMOTE, KEY, WIDTHS) as load, Load(cluster, REMOTE, "payments:all", WIDTHS) as safe:
        wait_until(lambda: len(load.outcomes().sums) >= MANY, "the remote regions write", TIMEOUT_S)
        isolated = lose_home(cluster)
        assert_writes_are_refused(cluster)
        received, before = converged_count(cluster, KEY, REMOTE), load.outcomes()
        only_at_home = sum(number > received for number in [*before.sums, *isolated])
        assert only_at_home >= ISOLATED
        fail_over_one_table(cluster)
        remove_home(cluster)
        wait_until(lambda: len(load.outcomes().sums) >= len(before.sums) + MANY, "the same connections continue", TIMEOUT_S)
    after = load.outcomes()
    least = received + len(after.sums) - len(before.sums)
    assert least <= converged_count(cluster, KEY, REMOTE) <= least + after.unknown - before.unknown, after
    assert not after.wrong, after
    safe.outcomes().assert_counted_once(converged_count(cluster, "payments:all", REMOTE))
    assert_removed_region_exports(cluster, received, only_at_home)


def lose_home(cluster: Cluster) -> list[int]:
    """Partitions and kills the home. Returns the replies to the increments that only the home has."""
    cluster.fault("cut", HOME)
    isolated = [call(cluster, HOME, "INCR", KEY) for _ in range(ISOLATED)]
    cluster.fault("kill", HOME)
    cluster.fault("heal", "--no-wait")
    return isolated


def assert_writes_are_refused(cluster: Cluster) -> None:
    """A write without a primary is reported as not applied. Reads continue."""
    for region in REMOTE:
        wait_until(lambda region=region: error_code(cluster, region, "INCR", KEY) == "NOHOME", f"{region} refuses writes", TIMEOUT_S)
        assert error_code(cluster, region, "INCR", KEY) == "NOHOME"
        assert error_code(cluster, region, "GET", KEY) is None
    status, body = cluster.http("POST", "/v1/tables/tickets/records/all/increment", node=WEST)
    assert (status, body["code"]) == (503, "no_home")


def fail_over_one_table(cluster: Cluster) -> None:
    """`lightcone home take` affects one table, and the region stays in the cluster."""
    retry(cluster, "home", "take", "guests", "--to", EAST)
    wait_writable(cluster, "guests")
    assert error_code(cluster, WEST, "INCR", KEY) == "NOHOME"


def remove_home(cluster: Cluster) -> None:
    retry(cluster, "region", "remove", HOME)
    wait_writable(cluster, "tickets")


def assert_removed_region_exports(cluster: Cluster, received: int, only_at_home: int) -> None:
    """The removed machine returns. It refuses clients, and exports the writes that no other region has."""
    # It answers reads only until it learns of its removal.
    cluster.fault("cut", HOME)
    cluster.fault("start", HOME)
    # This includes increments whose replies were in flight when the partition began.
    extra = int(call(cluster, HOME, "GET", KEY)) - received
    assert extra >= only_at_home
    cluster.fault("heal", "--no-wait")
    wait_until(lambda: error_code(cluster, HOME, "GET", KEY) == "UNAVAILABLE", f"{HOME} refuses reads", TIMEOUT_S)
    assert error_code(cluster, HOME, "INCR", KEY) == "UNAVAILABLE"

    def exported() -> int:
        writes = map(json.loads, cluster.run("stranded", "export", node=HOME).stdout.splitlines())
        return sum(write["key"] == KEY and write["elsewhere"] == "no" for write in writes)

    wait_until(lambda: exported() == extra, f"{extra} increments are exported", TIMEOUT_S)


def retry(cluster: Cluster, *command: str) -> None:
    """The control plane may have lost its leader too, and commits nothing until it has elected another."""
    wait_until(lambda: cluster.run(*command, node=WEST).returncode == 0, f"`lightcone {' '.join(command)}` succeeds", TIMEOUT_S)


def wait_writable(cluster: Cluster, table: str) -> None:
    for region in REMOTE:
        wait_until(lambda region=region: call(cluster, region, "INCR", f"{table}:{region}"), f"{region} writes {table}", TIMEOUT_S)
