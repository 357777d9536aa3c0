"""A bounded counter is never oversold, and all of it can be sold."""

import contextlib
import json
import shutil
import threading
from collections.abc import Callable

import pytest
import redis
from harness import Cluster, wait_until
from selling import Seller, create, info, reserve, total, wait_sold_out


@pytest.mark.parametrize("nodes_per_region", [1, 2])
def test_three_regions_sell_exactly_1000_units(
    start_cluster: Callable[..., Cluster], nodes_per_region: int, request: pytest.FixtureRequest
) -> None:
    cluster = start_cluster(nodes_per_region=nodes_per_region)
    create(cluster, 1000)
    sellers = [Seller(cluster, node, pause_s=0.05 * nodes_per_region) for node in cluster.nodes]
    # After a failure, the sellers would go on with the next cluster that gets these ports.
    for seller in sellers:
        request.addfinalizer(seller.stop)
    west, east = ("eu-west", "us-east") if nodes_per_region == 1 else ("eu-west/1", "us-east/1")
    faults = [
        ("cut", "ap-northeast"),
        ("kill", west),
        ("heal",),
        ("start", west),
        ("cut", "us-east", "eu-west"),
        ("kill", east),
        ("start", east),
        ("heal",),
    ]
    for number, fault in enumerate(faults, start=1):
        wait_until(lambda number=number: total(sellers, "sold") >= 50 * number, f"sales continue before {fault}", 90)
        cluster.fault(*fault)
    for seller in sellers:
        seller.pause_s = 0
    wait_sold_out(sellers)
    sold, unknown = total(sellers, "sold"), total(sellers, "unknown")
    assert sold <= 1000 <= sold + unknown, ([seller.replies for seller in sellers], info(cluster, "us-east"))
    cluster.wait_converged()
    for node in cluster.nodes:
        assert [info(cluster, node)[name] for name in ("total", "reserved", "available")] == [1000, 1000, 0]


@pytest.mark.short
def test_an_isolated_region_sells_only_its_share_and_a_write_off_ends_the_freeze(cluster: Cluster) -> None:
    create(cluster, 90)
    cluster.fault("cut", "ap-northeast")
    wait_until(lambda: info(cluster, "us-east")["frozen"] == 30, "the share is frozen")
    east, isolated = cluster.redis("us-east"), cluster.redis("ap-northeast")
    assert [reserve(isolated, units=units) for units in (31, 10)] == ["NOSHARE", "sold"]
    wait_until(lambda: reserve(east, units=60) == "sold", "eu-west gives its share")
    assert reserve(east) == "NOSHARE"
    assert east.execute_command("QUOTA.WRITEOFF", "stock", "REGION", "ap-northeast") == 30
    assert reserve(east) == "SOLDOUT"
    cluster.fault("heal")
    cluster.wait_converged()
    assert reserve(isolated) == "SOLDOUT"
    totals = info(cluster, "eu-west")
    assert [totals[name] for name in ("reserved", "written_off", "used_after_write_off")] == [70, 20, 10]


def test_concurrent_creations_give_one_stock(cluster: Cluster) -> None:
    for region in cluster.regions[1:]:
        cluster.fault("cut", region)
    for region in cluster.regions:
        client = cluster.redis(region)
        assert client.execute_command("QUOTA.CREATE", "stock", 30) == 1
        assert [reserve(client, units=units) for units in (10, 1)] == ["sold", "NOSHARE"]
    cluster.fault("heal")
    cluster.wait_converged()
    assert reserve(cluster.redis("us-east")) == "SOLDOUT"


def test_an_outdated_data_directory_does_not_sell_its_share_again(cluster: Cluster) -> None:
    create(cluster, 3000)
    directory = cluster.directory("eu-west")
    copy = directory.parent.parent / "outdated"
    cluster.fault("kill", "eu-west")
    shutil.copytree(directory, copy)
    cluster.fault("start", "eu-west")
    wait_until(lambda: reserve(cluster.redis("eu-west"), units=100) == "sold", "eu-west sells")
    cluster.wait_converged()
    cluster.fault("kill", "eu-west")
    shutil.rmtree(directory)
    copy.rename(directory)

    def start_copy() -> None:
        """The command waits for the node to become healthy, and may fail because the node is killed first."""
        with contextlib.suppress(AssertionError):
            cluster.fault("start", "eu-west")

    starting = threading.Thread(target=start_copy)
    starting.start()
    wait_until(lambda: reserve(cluster.redis("eu-west"), units=1000) == "UNAVAILABLE", "the copy refuses writes")
    wait_until(lambda: cluster.run("region", "renew-node", "2").returncode == 0, "the node is reinitialized", 60)
    cluster.fault("kill", "eu-west")
    starting.join()
    cluster.fault("start", "eu-west")
    wait_until(lambda: reserve(cluster.redis("eu-west")) == "sold", "the new incarnation gets a share", 90)
    shares = info(cluster, "eu-west")["shares"]
    assert [share["units"] for share in shares if share["state"] == "retired"] == [900]
    assert cluster.redis("eu-west").execute_command("QUOTA.WRITEOFF", "stock", "RETIRED") == 900


def test_http_routes_tables_and_transactions(cluster: Cluster) -> None:
    path = "/v1/tables/default/records/seats/quota"

    def post(action: str, body: object = None, **headers: str) -> tuple[int, object]:
        status, answer = cluster.http("POST", f"{path}/{action}", body, headers=headers)
        return status, answer.get("code", answer)

    assert post("reserve") == (404, "no_such_record")
    assert [cluster.http("PUT", path, {"units": 30})[1] for _ in range(2)] == [{"created": True}, {"created": False}]
    assert [post("reserve", **{"Idempotency-Key": "order-1"}) for _ in range(2)] == [(200, {"available": 29})] * 2
    assert post("reserve", {"units": 30}) == (409, "sold_out")
    retry = {"Idempotency-Key": "order-2"}
    assert post("reserve", {"units": 29}, **retry) == (503, "no_share")
    wait_until(lambda: post("reserve", {"units": 29}, **retry) == (200, {"available": 0}), "the units arrive")
    assert post("add", {"units": 5}) == (200, {"available": 5})
    assert post("write-off", {"retired": True}) == (200, {"written_off": 0})
    assert [post("reserve", {"units": units})[0] for units in (0, -1, "many")] == [400] * 3
    assert cluster.http("GET", path.removesuffix("/quota"))[1]["code"] == "wrong_type"

    east = cluster.redis("us-east")
    script = "redis.call('QUOTA.RESERVE', KEYS[1], ARGV[1]) return redis.call('INCR', KEYS[2])"
    with pytest.raises(redis.ResponseError, match="SOLDOUT"):
        east.eval(script, 2, "seats", "orders", 6)
    assert wait_until(lambda: east.eval(script, 2, "seats", "orders", 1), "the script sells") == 1

    cluster.create_table("cached", "--cache", "lru(1MiB)")
    with pytest.raises(redis.ResponseError, match="is a cache table"):
        east.execute_command("QUOTA.CREATE", "cached:stock", 5)
    cluster.create_table("west", "--placement", "us-east,eu-west")
    east.execute_command("QUOTA.CREATE", "west:stock", 10)
    shares = cluster.http("GET", "/v1/tables/west/records/stock/quota")[1]["shares"]
    assert {share["region"]: share["units"] for share in shares} == {"us-east": 5, "eu-west": 5}
    assert reserve(cluster.redis("ap-northeast"), "west:stock") == "ELSEWHERE"


def test_a_change_feed_shows_reservations_and_no_accounts(cluster: Cluster) -> None:
    client = cluster.redis("us-east")
    client.execute_command("QUOTA.CREATE", "stock", 90)
    snapshot = [json.loads(line) for line in cluster.cli("changes", "default", "--snapshot").splitlines()]
    assert [(it["type"], it.get("elements", [])) for it in snapshot if it["event"] == "record"] == [("quota", [])]
    client.execute_command("QUOTA.RESERVE", "stock", 2)
    cursor = [it["cursor"] for it in snapshot if "cursor" in it][-1]
    events = [json.loads(line) for line in cluster.cli("changes", "default", "--cursor", cursor).splitlines()]
    assert ("update", "stock") in [(it["op"], it["key"]) for it in events if it["event"] == "change"]
