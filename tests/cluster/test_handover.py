"""Orderly stops, failback, and how operators learn of a temporary primary and of stranded writes."""

from collections.abc import Callable

import pytest
from harness import Cluster, wait_until
from primaries import Counting, alarms, create, incr, status, temporary


def restart(cluster: Cluster, node: str, tables: list[str], seen_from: str) -> None:
    cluster.terminate(node)
    cluster.fault("start", node)
    wait_until(lambda: not any(temporary(cluster, table, seen_from) for table in tables), f"{node} has its tables")


@pytest.mark.short
def test_a_stopped_primary_hands_over_and_takes_back(cluster: Cluster) -> None:
    homes = {"orders": "eu-west", "users": "segment(2)", "jobs": "hash"}
    for table, home in homes.items():
        create(cluster, table, home)
    create(cluster, "manual", "eu-west", "--failover", "manual")
    writers = {table: cluster.json("table", "show", table)["policy"]["writers"] for table in homes}
    failovers = status(cluster, "us-east")["homes"]["take_overs"]
    with Counting(cluster, "eu-west", "orders:n") as local, Counting(cluster, "us-east", "users:eu-west:n") as remote:
        cluster.terminate("eu-west")
        assert all(temporary(cluster, table, "us-east") for table in homes)
        assert temporary(cluster, "manual", "us-east") == []
        remote.wait_for_more()
        assert incr(cluster, "us-east", "orders:n") > local.replies[-1]
        cluster.fault("start", "eu-west")
        wait_until(lambda: not any(temporary(cluster, table, "us-east") for table in homes), "the tables return")
        local.wait_for_more()
        remote.wait_for_more()
    local.assert_nothing_lost()
    remote.assert_nothing_lost()
    assert remote.errors == []
    assert status(cluster, "us-east")["homes"]["take_overs"] == failovers
    assert writers == {table: cluster.json("table", "show", table)["policy"]["writers"] for table in homes}


def test_a_rolling_restart_leaves_every_home_where_it_was(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=("us-east", "eu-west"), nodes_per_region=2)
    create(cluster, "users", "segment(2)")
    create(cluster, "manual", "eu-west", "--failover", "manual")
    with Counting(cluster, "us-east/2", "users:eu-west:n") as users, Counting(cluster, "us-east/2", "manual:n") as manual:
        for node in cluster.nodes:
            restart(cluster, node, ["users", "manual"], "eu-west/2" if node == "us-east/2" else "us-east/2")
            users.wait_for_more()
            manual.wait_for_more()
    users.assert_nothing_lost()
    manual.assert_nothing_lost()


def test_after_a_crash_a_table_returns_by_its_dial_or_is_reported(cluster: Cluster) -> None:
    create(cluster, "orders", "eu-west", "--failback", "auto")
    create(cluster, "users", "segment(2)")
    cluster.fault("kill", "eu-west")
    incr(cluster, "us-east", "orders:n")
    cluster.fault("start", "eu-west")
    wait_until(lambda: not temporary(cluster, "orders", "us-east"), "the table with failback=auto returns")
    [(region, node)] = temporary(cluster, "users", "us-east")
    sentence = f"{region} (node {node}) is the temporary primary for eu-west"
    assert sentence in cluster.cli("table", "show", "users")
    assert sentence in cluster.cli("table", "list")
    assert region in alarms(cluster, "us-east")["temporary-primary:users"]
    moved = cluster.cli("home", "move", "users", "--to", "segment(2)")
    assert f"{region} (node {node}) is no longer a temporary primary" in moved
    assert "nothing was changed" in cluster.cli("home", "move", "users", "--to", "segment(2)")
    cluster.cli("table", "alter", "users", "--failback", "auto")
    assert "failback default -> auto" in cluster.cli("table", "history", "users")
    assert "--to 'segment(2)'" in cluster.run("home", "move", "users", "--to", "us-east").stderr
    assert "one of ap-northeast, eu-west, us-east" in cluster.cli("home", "move", "orders", "--to", "hash")


def test_stranded_writes_raise_an_alarm_until_they_are_dropped(cluster: Cluster) -> None:
    create(cluster, "orders", "eu-west")
    client = cluster.redis("eu-west")
    with Counting(cluster, "eu-west", "orders:n"):
        cluster.fault("cut", "eu-west", "us-east")
        cluster.fault("cut", "eu-west", "ap-northeast")
        wait_until(lambda: temporary(cluster, "orders", "us-east"), "another node is the primary")
        cluster.fault("heal")
    wait_until(lambda: "stranded:orders" in alarms(cluster, "us-east"), "the alarm begins")
    wait_until(lambda: client.incr("orders:n"), "the old primary forwards writes")
    cluster.cli("stranded", "drop", "--all")
    wait_until(lambda: "stranded:orders" not in alarms(cluster, "us-east"), "the alarm ends")
