"""One of a region's two nodes is killed, and no write that both had acknowledged is lost."""

import random
import time
from statistics import median, quantiles

import pytest
import redis
from harness import Cluster, wait_converged, wait_until
from zone_clients import COUNTER, Load

FIRST, SECOND = HOME = ["eu-west/1", "eu-west/2"]
AWAY = "us-east/1"


def test_a_table_cannot_require_more_zones_than_a_region_has(cluster: Cluster) -> None:
    done = cluster.run("table", "create", "three", "--ack", "zones(3)")
    assert done.returncode != 0 and done.stderr.count("2 zones (a, b)") == len(cluster.regions)


def test_one_command_can_require_both_zones(cluster: Cluster) -> None:
    session = cluster.redis(FIRST, single_connection_client=True)
    session.execute_command("WITH", "ACK", "zones(2)", "SET", "plain", "both")
    assert cluster.redis(SECOND).execute_command("WITH", "READ", "eventual", "GET", "plain") == "both"
    reply = session.execute_command("RECEIPT", "LAST")
    receipt = dict(zip(reply[::2], reply[1::2], strict=True))
    assert (receipt["ack"], receipt["held-by"]) == ("zones(2)", 2)


def test_a_write_without_the_other_zone_is_kept_but_not_acknowledged(cluster: Cluster) -> None:
    # This is longer than the default timeout, so a lower bound shows that the table's own timeout applies.
    key, timeout_ms = "patient:alone", 3000
    cluster.create_table("patient", "--ack", "zones(2)", "--ack-timeout-ms", str(timeout_ms))
    cluster.fault("kill", SECOND)
    began = time.monotonic()
    with pytest.raises(redis.ResponseError, match="^NOACK "):
        cluster.redis(FIRST).set(key, "kept")
    assert time.monotonic() - began >= timeout_ms / 1000
    assert cluster.redis(FIRST).get(key) == "kept"
    cluster.fault("start", SECOND)
    wait_until(lambda: cluster.redis(SECOND).get(key) == "kept", "the neighbour gets the write")


@pytest.mark.timeout(1800)
def test_kills_under_load_lose_no_write_and_disturb_no_other_region(cluster: Cluster, pytestconfig: pytest.Config) -> None:
    seed = pytestconfig.getoption("seed")
    seed = random.randrange(1 << 32) if seed is None else seed
    print(f"--seed {seed}")
    choice = random.Random(seed)
    cluster.wait_connected()
    for table, timeout_ms in TIMEOUTS_MS.items():
        create = ("table", "create", table, "--ack", "zones(2)", "--ack-timeout-ms", str(timeout_ms))
        wait_until(lambda create=create: cluster.run(*create).returncode == 0, f"{table} is created")
    for node in cluster.nodes:
        wait_until(lambda node=node: cluster.http("GET", "/v1/tables/visits", node=node)[0] == 200, f"{node} has the tables")
    with Load(cluster, HOME, AWAY, "orders", "visits") as load:
        load.wait_for_replies(100)
        undisturbed = len(load.bystander.took_ms)
        for _ in range(pytestconfig.getoption("kills")):
            node = choice.choice(HOME)
            cluster.fault("kill", node)
            load.wait_for_replies(2)
            cluster.fault("start", node)
            # The next kill may come while the node is still catching up.
            time.sleep(choice.uniform(0.1, 0.8))
    assert set(load.answers()) <= {"OK", "NOACK"}, load.answers()
    assert load.moves_s(), "clients continue at the neighbour"
    assert not load.bystander.errors
    print(f"{dict(load.answers())}; clients moved {len(load.moves_s())} times, in {max(load.moves_s()) * 1000:.0f} ms at most")
    for when, took_ms in ("before", load.bystander.took_ms[:undisturbed]), ("during", load.bystander.took_ms[undisturbed:]):
        print(f"{AWAY} {when} the kills: median {median(took_ms):.1f} ms, p99 {quantiles(took_ms, n=100)[-1]:.1f} ms")
    assert_nothing_lost(cluster, load)


# A write to `visits` that needs a dead node must block, and one that is only slow must not time out.
TIMEOUTS_MS = {"orders": 400, "visits": 30_000}


def assert_nothing_lost(cluster: Cluster, load: Load) -> None:
    wait_converged(cluster)
    written, (least, most) = load.written(), load.counts()
    for node in cluster.nodes:
        client = cluster.redis(node)
        for at in range(0, len(written), 500):
            assert client.mget(written[at : at + 500]) == written[at : at + 500], node
        assert least <= int(client.get(f"orders:{COUNTER}")) <= most, node
