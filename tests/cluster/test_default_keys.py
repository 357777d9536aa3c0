"""With default settings, keys behave as in one Redis: on a single server, while it grows, and through a failover."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, Node, wait_until


def dials(at: Cluster | Node, table: str = "default") -> dict[str, str]:
    return at.http("GET", f"/v1/tables/{table}")[1]["policy"]


def owners(clients: list[redis.Redis], lock: str) -> int:
    """The number of clients that get the same lock at the same time."""
    with ThreadPoolExecutor(len(clients)) as pool:
        return sum(map(bool, pool.map(lambda client: client.set(lock, "mine", nx=True, px=600_000), clients)))


@pytest.fixture
def cluster(start_cluster: Callable[..., Cluster]) -> Cluster:
    return start_cluster(keys="consistent", options=["--rtt-scale", "0.2"])


@pytest.mark.short
def test_a_server_that_grows_to_three_regions_grants_each_lock_once(new_node: Callable[..., Node]) -> None:
    nodes = [new_node()]
    nodes[0].start()
    assert "unlike" not in nodes[0].cli("table", "create", "cache", "--cache", "lru(1MiB)")
    assert nodes[0].redis().set("held", "since the beginning", nx=True)
    for region in ("eu-west", "ap-northeast"):
        nodes.append(new_node(region, nodes[0]))
        nodes[-1].start()
        clients = [node.redis() for node in nodes]
        assert owners(clients, "held") == 0
        for prefix in ("", "cache:"):
            assert [owners(clients, f"{prefix}{region}-{number}") for number in range(20)] == [1] * 20
    for table in ("default", "cache"):
        wait_until(lambda table=table: dials(nodes[2], table)["writers"] == "consensus(us-east)", "majority commits")

    # A smaller cluster gets the dials that it can keep, and the keys keep their one primary.
    nodes[0].cli("region", "remove", "ap-northeast")
    assert dials(nodes[0])["writers"] == "home(us-east)"
    assert owners(clients[:2], "after the removal") == 1


def test_a_deleted_session_is_gone_in_every_region(cluster: Cluster) -> None:
    cluster.create_table("homed", "--home", "us-east")
    writer, reader = cluster.redis("us-east"), cluster.redis("eu-west")
    for key in (f"{table}:{number}" for table in ("session", "homed") for number in range(10)):
        writer.set(key, "ann")
        assert reader.get(key) == "ann"
        writer.delete(key)
        assert not reader.exists(key)


@pytest.mark.parametrize(("table", "options", "home"), [("default", (), "us-east"), ("tickets", ("--home", "eu-west"), "eu-west")])
def test_a_failover_keeps_every_acknowledged_write_and_the_table_returns(
    cluster: Cluster, table: str, options: tuple[str, ...], home: str
) -> None:
    if options:
        cluster.create_table(table, *options)
    isolated, other = cluster.redis(home), cluster.redis("ap-northeast")
    assert isolated.set("tickets:lock", "ann", nx=True)
    issued = isolated.incr("tickets:number")
    cluster.fault("cut", home)
    with pytest.raises(redis.RedisError):
        isolated.incr("tickets:number")
    assert other.incr("tickets:number") == issued + 1
    assert not other.set("tickets:lock", "bob", nx=True)
    cluster.fault("heal")
    wait_until(lambda: dials(cluster, table)["writers"] == f"consensus({home})", "the failback", timeout_s=120)
    assert cluster.redis(home).get("tickets:number") == str(issued + 1)


@pytest.mark.short
def test_a_new_table_is_as_strong_as_its_placement_allows_unless_it_opts_out(cluster: Cluster) -> None:
    for name, options, writers, given_up in [
        ("jobs", ["--cache", "lru(1MiB)"], "consensus(us-east)", None),
        ("seats", ["--home", "eu-west"], "consensus(eu-west)", None),
        ("local", ["--placement", "eu-west"], "home(eu-west)", None),
        ("fast", ["--ack", "local"], "home(us-east)", "can lose its last acknowledged writes"),
        ("carts", ["--writers", "any"], "any", "can grant the same lock"),
        ("bids", ["--merge", "max"], "any", "can grant the same lock"),
        ("visits", ["--preset", "crdt"], "any", "a read can miss a write"),
    ]:
        printed = cluster.cli("table", "create", name, *options)
        assert dials(cluster, name)["writers"] == writers, name
        assert given_up in printed if given_up else "unlike" not in printed, printed

    # The dials follow a placement in both directions, and one command restores the defaults.
    cluster.cli("table", "alter", "jobs", "--placement", "eu-west")
    assert dials(cluster, "jobs")["writers"] == "home(eu-west)"
    cluster.cli("table", "alter", "jobs", "--placement", "everywhere")
    wait_until(lambda: dials(cluster, "jobs")["writers"] == "consensus(eu-west)", "the wider table is raised")
    cluster.cli("table", "alter", "visits", "--durability", "auto", "--read", "strong")
    assert dials(cluster, "visits")["writers"] == "consensus(us-east)"

    # A dropped table's keys return to `default` with their values, whichever writers it had.
    client = cluster.redis("ap-northeast")
    for name in ("jobs", "seats", "fast", "carts"):
        assert client.incr(f"{name}:count") == 1
        cluster.cli("table", "drop", name)
        assert cluster.redis("eu-west").incr(f"{name}:count") == 2, name
    assert "placement=everywhere" in cluster.run("table", "drop", "local").stderr
    assert dials(cluster, "local")["writers"] == "home(eu-west)"


def test_an_active_active_cluster_gets_the_defaults_with_one_command(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(options=["--rtt-scale", "0.2"])
    assert dials(cluster)["writers"] == "any"
    cluster.cli("table", "alter", "default", "--durability", "auto")
    expected = {"writers": "consensus(us-east)", "ack": "majority", "read": "strong", "failback": "auto"}
    assert expected.items() <= dials(cluster).items()
    assert owners([cluster.redis(region) for region in cluster.regions], "lock") == 1


def test_shards_share_the_home_of_default_and_run_transactions_over_it(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(keys="consistent", options=["--rtt-scale", "0.2", "--shards", "2"])
    clients = [cluster.redis(region) for region in cluster.regions]
    assert [owners(clients, f"lock-{number}") for number in range(10)] == [1] * 10
    with clients[2].pipeline() as transaction:
        assert transaction.incr("{foo}").incr("{bar}").execute() == [1, 1]
    assert sorted(clients[1].keys("{*")) == ["{bar}", "{foo}"]
    cluster.create_table("jobs")
    assert owners(clients, "jobs:{foo}") == owners(clients, "jobs:{bar}") == 1
    cluster.cli("table", "drop", "jobs")
    assert owners(clients, "jobs:{foo}") == owners(clients, "jobs:{bar}") == 0
