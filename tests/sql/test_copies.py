"""Which nodes count as copies: a cluster that grows under writes, and clusters of two nodes."""

import os

import psycopg
import pytest
import redis
from databases import Database
from harness import wait_until
from restoring import Node, lightcone
from sessions import AP, EU, NEARBY, US, at, create_shop, serve_sql, value

TABLES = ("sql@shop", "default")
SLOW_TRANSFER = "\n[storage]\njournal_segment_bytes = 1048576\ncatch_up_bytes_per_second = 20000\n"


def shop(node: Node) -> Database:
    return Database(node.port + 3, "shop")


def states(node: Node) -> list[str]:
    """What `region list` says of each node, by id."""
    nodes = [it for region in node.get("/v1/regions")["regions"] for it in region["nodes"]]
    return [it["state"] for it in sorted(nodes, key=lambda it: it["node_id"])]


def acks(node: Node) -> set[str]:
    return {it["policy"]["ack"] for it in node.get("/v1/tables")["tables"] if it["name"] in TABLES}


def increment(node: Node) -> int:
    """Increments a row and a key, which must be equal afterwards."""
    with shop(node).connect() as client:
        number = value(client, "UPDATE t SET n = n + 1 RETURNING n")
    assert node.redis.incr("n") == number
    return number


def join(nodes, signer: Node, region: str) -> Node:
    serve_sql(node := nodes.join(signer, region))
    return node


def pair(nodes, second_region: str) -> tuple[Node, Node]:
    """Two nodes with the default dials. The first is the primary."""
    server = serve_sql(first := nodes.init(US, keys="consistent"))
    first.start()
    create_shop(server).close()
    second = join(nodes, first, second_region).start()
    wait_until(lambda: acks(first) == acks(second) == {"in-sync"}, "commits wait for both nodes")
    wait_counted(first, second)
    return first, second


def wait_counted(*nodes: Node) -> None:
    """Waits until all nodes count and vote, and every table is at its home."""

    def is_settled(node: Node) -> bool:
        status = node.get("/status")
        is_whole = set(states(node)) == {"active"} and len(status["control_plane"]["voters"]) == len(nodes)
        return is_whole and not status["homes"]["temporary_primaries"]

    wait_until(lambda: all(map(is_settled, nodes)), "all nodes count")


def wait_refused(node: Node, remedy: str) -> None:
    """Waits until the node knows that its peer is down. Both protocols must then name the remedy."""
    wait_until(lambda: remedy in str(node.alarms().get("promise:default")), "the node misses its peer")
    with pytest.raises(redis.ResponseError, match=f"not executed.*{remedy}"):
        node.redis.incr("n")
    with pytest.raises(psycopg.Error, match=f"not executed.*{remedy}"), shop(node).connect() as client:
        client.execute("UPDATE t SET n = n + 1")


def load(server: Database) -> None:
    """Stores 8 MB that do not compress well."""
    with server.connect() as client:
        client.execute("CREATE TABLE ballast (id int PRIMARY KEY, body text)")
        for part in range(8):
            with client.cursor().copy("COPY ballast FROM STDIN") as copy:
                for row in range(1000):
                    copy.write_row((part * 1000 + row, os.urandom(512).hex()))


def test_writes_go_on_while_two_new_regions_fetch_the_data(nodes):
    server = serve_sql(first := nodes.init(US, keys="consistent"))
    first.config.write_text((settings := first.config.read_text()) + SLOW_TRANSFER)
    first.start()
    create_shop(server).close()
    load(shop(first))
    # A restart truncates the journal, so that the new regions need a state transfer.
    first.stop()
    first.start()
    others = [join(nodes, first, region) for region in (EU, AP)]
    written = increment(first)
    for node in others:
        node.spawn()

    def has_alarms() -> bool:
        nonlocal written
        written = increment(first)
        return {"fewer-copies:2", "fewer-copies:3"} <= set(first.alarms())

    wait_until(has_alarms, "the new nodes have been joining for a while")
    assert states(first) == ["active", "joining", "joining"] and acks(first) == {"local"}
    shown = first.cli("table", "show", "sql@shop")
    assert f"node 2 in {EU} is not a copy" in shown and "no acknowledged writes" not in shown

    first.stop()
    first.config.write_text(settings)
    first.start()
    wait_until(lambda: acks(first) == {"majority"}, "a majority commits", timeout_s=120)
    assert states(first) == ["active"] * 3
    first.stop(is_crash=True)
    wait_until(lambda: others[0].get("/status")["homes"]["take_overs"] >= 3, "the tables have failed over")
    assert increment(others[0]) == written + 1


@pytest.mark.parametrize("new_regions", [("sa-east", "af-south"), (US, US, EU)])
def test_nodes_without_data_neither_stop_writes_nor_a_failover(nodes, new_regions):
    first, second = pair(nodes, EU)
    third = join(nodes, first, AP).start()
    wait_until(lambda: acks(first) == {"majority"}, "a majority commits")
    wait_counted(first, second, third)
    for region in new_regions:
        join(nodes, first, region)
    assert increment(second) == 1
    first.stop(is_crash=True)
    wait_until(lambda: second.get("/status")["homes"]["take_overs"] >= 3, "the tables have failed over")
    assert increment(second) == 2


@pytest.mark.parametrize("second_region", [EU, US])
def test_two_nodes_restart_in_turn_without_an_operator(nodes, second_region):
    both, written = pair(nodes, second_region), 0
    for stopped, running in (both, both[::-1]):
        stopped.stop()
        assert increment(running) == (written := written + 1)
        assert sorted(states(running)) == ["active", "behind"]
        wait_until(lambda running=running: any("fewer-copies" in it for it in running.alarms()), "the alarm is raised")
        assert "is not a copy" in running.cli("table", "show", "default")
        # The catalogue has a majority too, and the node that is alone can restart.
        running.stop()
        running.start()
        wait_until(lambda running=running: not lightcone("session", "rotate-key", "--at", running.url).returncode, "a change")
        stopped.start()
        wait_counted(*both)
        assert increment(stopped) == (written := written + 1)
    wait_until(lambda: not any("fewer-copies" in it for it in both[0].alarms()), "the alarm has ended")


@pytest.mark.parametrize(
    ("second_region", "crashes"), [pytest.param(EU, 0, marks=pytest.mark.short), (EU, 1), (US, 0), (US, 1)]
)
def test_after_a_crash_writes_are_refused_until_the_other_node_continues_alone(nodes, second_region, crashes):
    both = pair(nodes, second_region)
    crashed, survivor = both[crashes], both[1 - crashes]
    assert "every node is reachable" in lightcone("region", "continue-alone", "--at", survivor.url).stderr
    assert increment(crashed) == 1
    crashed.stop(is_crash=True)
    wait_refused(survivor, "region continue-alone")
    assert f"without node {crashes + 1}" in survivor.cli("region", "continue-alone")
    assert increment(survivor) == 2, "no commit was lost, and no refused write had an effect"
    crashed.start()
    wait_until(lambda: states(survivor) == states(crashed) == ["active"] * 2, "the node counts again")
    assert increment(crashed) == 3


def test_a_copy_that_lacks_commits_never_takes_over(nodes):
    first, second = pair(nodes, EU)
    second.stop()
    assert increment(first) == 1
    first.stop(is_crash=True)
    second.start()
    wait_refused(second, "may lack commits")
    assert "may lack commits" in lightcone("region", "continue-alone", "--at", second.url).stderr
    first.start()
    wait_counted(first, second)
    assert increment(second) == 2


def test_only_the_node_that_has_outlived_the_other_continues_alone(nodes):
    first, second = pair(nodes, EU)
    first.stop(is_crash=True)
    wait_until((second.data / "outlived").exists, "the survivor has noted the failure")
    second.stop(is_crash=True)
    second.start()
    second.cli("region", "continue-alone")
    assert increment(second) == 1
    second.stop(is_crash=True)
    first.start()
    assert "may lack commits" in lightcone("region", "continue-alone", "--at", first.url).stderr
    second.start()
    wait_counted(first, second)
    assert increment(first) == 2


def test_the_only_node_with_the_data_cannot_be_removed(nodes):
    first = nodes.init(US, keys="consistent").start()
    nodes.join(first, EU)
    assert "may lack its commits" in lightcone("region", "remove", US, "--at", first.url).stderr
    assert first.redis.incr("n") == 1


@pytest.mark.parametrize("fails", [US, EU])
def test_with_a_third_voter_the_other_copy_continues_by_itself(start_cluster, fails):
    cluster, survivor = start_cluster(options=NEARBY, keys="consistent"), EU if fails == US else US
    cluster.create_table("pair", "--home", US, "--placement", f"{US},{EU}")
    assert cluster.json("table", "show", "pair")["policy"]["ack"] == "in-sync"
    assert cluster.redis(fails).incr("pair:n") == 1
    cluster.fault("kill", fails)
    wait_until(lambda: "behind" in cluster.cli("region", "list", node=survivor), "the failed node does not count")
    assert cluster.redis(survivor).incr("pair:n") == 2
    cluster.fault("start", fails)
    wait_until(lambda: "behind" not in cluster.cli("region", "list", node=survivor), "it counts again")
    assert cluster.redis(fails).incr("pair:n") == 3


@pytest.mark.parametrize("command", ["continue-alone", "remove"])
def test_a_primary_that_is_cut_off_and_then_replaced_commits_nothing(start_cluster, command):
    cluster = start_cluster(regions=[US, EU], options=NEARBY, keys="consistent")
    create_shop(at(cluster, US, "postgres")).close()
    cluster.fault("cut", US, EU)
    wait_until(lambda: not any(peer["up"] for peer in cluster.status(EU)["peers"]), "the link is down")
    removal = (US, "--without-majority", "--cluster", cluster.status(EU)["cluster"]) if command == "remove" else ()
    cluster.cli("region", command, *removal, node=EU)
    assert value(at(cluster, EU).connect(), "UPDATE t SET n = n + 1 RETURNING n") == 1
    for statement in ("UPDATE t SET n = 100", "SELECT n FROM t"):
        with pytest.raises(psycopg.Error, match="not executed"), at(cluster, US).connect() as client:
            client.execute(statement)
    with pytest.raises(redis.ResponseError, match="not executed"):
        cluster.redis(US).incr("n")
    if command == "continue-alone":
        cluster.fault("heal")
        wait_until(lambda: all("behind" not in cluster.cli("region", "list", node=it) for it in (EU, US)), "both count")
        wait_until(lambda: cluster.status(US)["control_plane"]["catalogue_version"] > 1 << 20, "the old primary follows")
        assert value(at(cluster, US).connect(), "UPDATE t SET n = n + 1 RETURNING n") == 2


def test_continuing_alone_on_both_sides_raises_an_alarm_on_both(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY, keys="consistent")
    cluster.fault("cut", US, EU)
    for region in (US, EU):
        wait_until(lambda it=region: "continue-alone" in cluster.run("alarms", node=it).stdout, "the link is down")
    for region in (US, EU):
        cluster.cli("region", "continue-alone", node=region)
    cluster.fault("heal")
    for region in (US, EU):
        wait_until(lambda it=region: "two clusters" in cluster.run("alarms", node=it).stdout, "the split is reported")


def test_one_of_two_regions_of_two_nodes_continues_alone(start_cluster):
    cluster = start_cluster(regions=[US, EU], nodes_per_region=2, options=NEARBY, keys="consistent")
    create_shop(at(cluster, US, "postgres")).close()
    cluster.fault("kill", US)
    wait_until(lambda: "continue-alone" in cluster.run("alarms", node=EU).stdout, "the region misses the other one")
    cluster.cli("region", "continue-alone", node=EU)
    assert value(at(cluster, f"{EU}/2").connect(), "UPDATE t SET n = n + 1 RETURNING n") == 1
    cluster.fault("start", US)
    wait_until(lambda: "behind" not in cluster.cli("region", "list", node=EU), "all nodes count")
    assert value(at(cluster, US).connect(), "UPDATE t SET n = n + 1 RETURNING n") == 2


def test_half_of_the_nodes_refuse_a_write_instead_of_waiting(start_cluster):
    cluster = start_cluster(regions=[US, EU], nodes_per_region=2, options=NEARBY, keys="consistent")
    cluster.fault("cut", US, EU)
    wait_until(lambda: "continue-alone" in cluster.run("alarms", node=US).stdout, "the region misses the other one")
    # A write that waits for a primary fails only after 23 s.
    with pytest.raises(redis.ResponseError, match="not executed"):
        cluster.redis(US, socket_timeout=15).incr("n")
