"""Planned moves, transactions over tables that share a home, and homes that follow their writes."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from harness import Cluster, freeze, wait_until
from primaries import Counting, create, incr, status, temporary


def home(cluster: Cluster, table: str, node: str = "us-east") -> str:
    return cluster.http("GET", f"/v1/tables/{table}", node=node)[1]["policy"]["writers"]


@contextmanager
def checkouts(cluster: Cluster, node: str) -> Iterator[None]:
    """Runs transactions over `stock` and `orders`. Each must succeed, and count once in both tables."""
    replies: list[object] = []
    done = threading.Event()

    def run() -> None:
        client = cluster.redis(node)
        while not done.wait(0.01):
            try:
                replies.append(client.pipeline().incr("stock:sold").incr("orders:count").execute())
            except Exception as error:  # noqa: BLE001
                replies.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        wait_until(lambda: replies, "the first checkout")
        yield
        before = len(replies)
        wait_until(lambda: len(replies) > before + 1, "checkouts continue")
    finally:
        done.set()
        thread.join()
    assert replies == [[n + 1, n + 1] for n in range(len(replies))]


@pytest.mark.short
def test_tables_move_together_without_an_error_and_while_a_third_region_is_down(cluster: Cluster) -> None:
    for table in "stock", "orders":
        create(cluster, table, "eu-west")
    refused = cluster.run("home", "move", "stock", "--with", "orders", "--to", "hash")
    assert "tables move together only to one region" in refused.stderr
    refused = cluster.run("home", "move", "stock", "--with", "oders", "--to", "us-east")
    assert refused.returncode and "oders" in refused.stderr
    assert home(cluster, "stock") == "home(eu-west)"
    with checkouts(cluster, "eu-west"):
        cluster.cli("home", "move", "stock", "--with", "orders", "--to", "us-east")
        cluster.fault("kill", "ap-northeast")
        move = ("home", "move", "stock", "--with", "orders", "--to", "eu-west")
        wait_until(lambda: cluster.run(*move).returncode == 0, "the tables move back")
    assert home(cluster, "orders") == "home(eu-west)"


def test_a_transaction_waits_while_its_tables_fail_back_one_by_one(cluster: Cluster) -> None:
    for table in "stock", "orders":
        create(cluster, table, "eu-west")
    cluster.fault("kill", "eu-west")
    incr(cluster, "us-east", "stock:first")
    cluster.fault("start", "eu-west")
    cluster.wait_converged()
    with checkouts(cluster, "us-east"):
        for table in "stock", "orders":
            cluster.cli("home", "move", table, "--to", "eu-west")
        cluster.cli("drill", "region-loss", "eu-west", "--for", "5s")
    assert not temporary(cluster, "stock", "us-east") and not temporary(cluster, "orders", "us-east")


@pytest.mark.parametrize("failover", ["auto", "manual"])
def test_a_move_completes_when_the_previous_primary_fails_before_it_hands_over(cluster: Cluster, failover: str) -> None:
    leader = status(cluster, "us-east")["control_plane"]["leader"]
    old = next(region for region in cluster.regions if region != leader)
    create(cluster, "orders", old, "--ack", "majority", "--failover", failover)
    assert incr(cluster, leader, "orders:n") == 1
    cluster.wait_converged()
    # For half a second a stopped node still counts as healthy.
    freeze(cluster.pid(old))
    code, answer = cluster.http("PATCH", "/v1/tables/orders", {"writers": f"home({leader})"}, node=leader)
    cluster.fault("kill", old)
    assert home(cluster, "orders", leader) == f"home({leader})", answer
    assert (code == 200) == (failover == "auto"), answer
    if failover == "manual":
        cluster.cli("home", "take", "orders", "--to", leader, node=leader)
    assert incr(cluster, leader, "orders:n") == 2


def test_a_home_follows_its_writes_unless_a_transaction_ties_it_to_another_table(cluster: Cluster) -> None:
    for table in "carts", "orders":
        cluster.create_table(table, "--home", "auto(5s)")
    create(cluster, "stock", "us-east")
    assert home(cluster, "carts") == "home(us-east)"
    with Counting(cluster, "eu-west", "carts:n") as carts, checkouts(cluster, "eu-west"):
        wait_until(lambda: home(cluster, "carts") == "home(eu-west)", "the home follows")
        wait_until(lambda: "the home stays with table stock" in cluster.cli("table", "show", "orders"), "orders stays")
        assert home(cluster, "orders") == "home(us-east)"
        cluster.cli("table", "alter", "stock", "--home", "auto(5s)")
        wait_until(lambda: home(cluster, "orders") == home(cluster, "stock") == "home(eu-west)", "both follow")
    carts.assert_nothing_lost()
    assert carts.errors == []
    assert "the home followed the writes from us-east to eu-west" in cluster.cli("table", "show", "carts")
    assert "moved the home to the region with most writes" in (cluster.directory("us-east") / "node.log").read_text()
    refused = cluster.run("table", "create", "users", "--home", "hash", "--rehome", "auto")
    assert "only a table with one home region can follow its writes" in refused.stderr
