"""Sessions in every region, through failovers, moves, partitions and restarts."""

import re
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Cluster, wait_until
from sessions import (
    AP,
    EU,
    NEARBY,
    US,
    at,
    create_shop,
    failure,
    refusal,
    value,
    wait_closed,
    wait_running,
)

INCREMENT = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"
SLEEP = "SELECT pg_sleep(600) FROM t"


@pytest.fixture
def shop(start_cluster) -> Cluster:
    """Three regions, with the database `shop` in us-east."""
    cluster = start_cluster(options=NEARBY)
    create_shop(at(cluster, US, "postgres")).close()
    return cluster


@pytest.mark.parametrize("is_small", [pytest.param(True, marks=pytest.mark.short), False])
def test_pgbench_continues_and_loses_no_commit_when_the_primary_is_killed(start_cluster, is_small):
    cluster, count = start_cluster(options=NEARBY), 15 if is_small else 60
    at(cluster, US, "postgres").run("psql", "-c", "CREATE DATABASE shop")
    at(cluster, US).run("pgbench", "-i", *(["-I", "dtp"] if is_small else []))
    observer = at(cluster, EU).connect()
    if is_small:
        observer.execute("INSERT INTO pgbench_branches VALUES (1, 0)")
        observer.execute("INSERT INTO pgbench_tellers SELECT generate_series(1, 10), 1, 0")
    with ThreadPoolExecutor() as pool:
        options = ["pgbench", "-n", "-c", "2", "--max-tries", "100"]
        doomed = pool.submit(at(cluster, US).run, *options, "-T", "600")
        runs = [pool.submit(at(cluster, it).run, *options, "-t", str(count), "-M", mode) for it, mode in [(EU, "prepared"), (AP, "simple")]]
        try:
            wait_until(lambda: min(cluster.metric("lightcone_sql_forwarded_total", it) for it in (EU, AP)) > 40, "pgbench runs")
        finally:
            cluster.fault("kill", US)
        assert all(f"processed: {2 * count}/{2 * count}" in run.result() for run in runs)
    acknowledged = 4 * count + int(re.search(r"actually processed: (\d+)", str(doomed.exception()))[1])
    cluster.fault("start", US)
    cluster.wait_converged()
    for connection in (observer, at(cluster, US).connect(options="-c lightcone.read=session")):
        # The clients of the killed node may have missed the replies to their last commits.
        assert 0 <= value(connection, "SELECT count(*) FROM pgbench_history") - acknowledged <= 2
        total = value(connection, "SELECT sum(delta) FROM pgbench_history")
        for table in ["branches", "tellers"] + ([] if is_small else ["accounts"]):
            assert value(connection, f"SELECT sum({table[0]}balance) FROM pgbench_{table}") == total


@pytest.mark.parametrize("event", ["kill", "stop", "move"])
def test_a_new_primary_fails_open_transactions_and_keeps_sessions(shop, event):
    idle, writers, locker = at(shop, AP).connect(), [at(shop, it).connect() for it in (EU, AP)], at(shop, AP).connect()
    idle.execute("BEGIN; SELECT * FROM t; SET TIME ZONE 'Asia/Tokyo'; PREPARE p AS SELECT n FROM t; COMMIT")
    idle.execute(INCREMENT, prepare=True)
    locker.execute("SELECT pg_advisory_lock(1)")
    for key, writer in enumerate(writers, 2):
        writer.execute(f"BEGIN; INSERT INTO t VALUES ({key}, 0)")
    match event:
        case "kill":
            shop.fault("kill", US)
        case "stop":
            shop.terminate(US)
        case "move":
            shop.cli("home", "move", "sql@shop", "--to", EU)
    for writer in writers:
        assert failure(writer, "COMMIT") == "40001"
        assert value(writer, "SELECT count(*) FROM t") == 1
    assert idle.execute(INCREMENT, prepare=True).fetchone() == (2,)
    assert value(idle, "EXECUTE p") == 2
    assert value(idle, "SELECT current_setting('TimeZone') FROM t") == "Asia/Tokyo"
    wait_closed(locker)


def test_a_statement_runs_once_and_in_one_request_even_around_a_cut_link(shop):
    client = at(shop, AP).connect()
    assert [value(client, INCREMENT) for _ in range(3)] == [1, 2, 3]
    assert shop.metric("lightcone_sql_forwarded_total", AP) == 3
    shop.fault("cut", US, AP)
    assert [value(client, INCREMENT) for _ in range(3)] == [4, 5, 6]
    shop.fault("heal")
    assert [value(client, INCREMENT) for _ in range(3)] == [7, 8, 9]


def test_local_reads_see_the_writes_of_their_node_and_work_while_it_is_cut_off(shop):
    writer = at(shop, AP).connect()
    writer.execute("ALTER DATABASE shop SET lightcone.read = 'session'")
    reader = at(shop, AP).connect()
    for _ in range(20):
        assert value(writer, INCREMENT) == value(reader, "SELECT n FROM t")
    holder = at(shop, AP).connect()
    holder.execute(f"BEGIN; {INCREMENT}")
    shop.fault("cut", AP)
    assert value(at(shop, US).connect(), INCREMENT) == 21, "the primary releases the locks of an unreachable node"
    assert value(reader, "SELECT n FROM t") == value(at(shop, AP).connect(), "SELECT n FROM t") == 20
    strong = at(shop, AP).connect(options="-c lightcone.read=strong -c statement_timeout=500")
    assert failure(strong, "SELECT n FROM t") == "57014"
    shop.fault("heal")
    assert failure(holder, "COMMIT") == "40001"
    assert value(writer, "SELECT n FROM t") == 21


def test_requests_and_results_may_exceed_the_window_of_a_channel(shop):
    client, text = at(shop, EU).connect(), "x" * 4_000_000
    assert client.execute("SELECT %s FROM t, generate_series(1, 3)", [text]).fetchall() == [(text,)] * 3


def test_a_cancel_request_finds_its_session_from_any_node(shop):
    with socket.create_connection(("127.0.0.1", shop.sql_port(EU)), timeout=60) as client, client.makefile("rb") as replies:

        def receive(kind: bytes) -> bytes:
            found, length = struct.unpack("!cI", replies.read(5))
            body = replies.read(length - 4)
            return body if found == kind else receive(kind)

        for kind, body in [(b"", b"\0\3\0\0user\0default\0database\0shop\0\0"), (b"Q", SLEEP.encode() + b"\0")]:
            client.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        key = receive(b"K")
        wait_running(at(shop, US).connect(), SLEEP)
        with socket.create_connection(("127.0.0.1", shop.sql_port(AP))) as other:
            other.sendall(struct.pack("!II", 16, 80877102) + key)
        assert b"C57014\0" in receive(b"E")


def test_a_client_that_vanishes_during_a_statement_releases_its_locks(shop):
    other = at(shop, US).connect(options="-c lock_timeout=60s")
    for expected, node in enumerate((US, EU), 1):
        client = at(shop, node).connect()
        client.execute(f"BEGIN; {INCREMENT}")
        client.pgconn.send_query(SLEEP.encode())
        wait_running(other, SLEEP)
        client.close()
        assert value(other, INCREMENT) == expected


def test_a_session_outlives_a_restart_of_the_only_primary(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    own, client = create_shop(at(cluster, US, "postgres")), at(cluster, EU).connect()
    assert value(client, INCREMENT) == 1
    cluster.terminate(US)
    assert failure(own, "SELECT 1") == "57P01"
    cluster.fault("start", US)
    assert value(client, INCREMENT) == 2
    cluster.fault("kill", US)
    cluster.fault("start", US)
    assert value(client, INCREMENT) == 3


@pytest.mark.parametrize("regions, size", [([US, EU, AP], 2), ([US], 3)])
def test_every_node_of_a_region_serves_sql_and_a_primary_is_replaced(start_cluster, regions, size):
    cluster = start_cluster(regions=regions, nodes_per_region=size, options=NEARBY)
    create_shop(at(cluster, f"{US}/2", "postgres")).close()
    clients = [at(cluster, node).connect() for node in cluster.nodes[1:]]
    seen = [value(client, INCREMENT) for client in clients]
    cluster.fault("kill", f"{US}/1")
    seen += [value(client, INCREMENT) for client in clients]
    assert seen == list(range(1, 2 * len(clients) + 1))


def test_a_drain_moves_the_primary_and_closes_idle_connections(shop):
    idle = at(shop, US).connect()
    shop.cli("region", "drain", US)
    wait_closed(idle)
    assert value(at(shop, EU).connect(), INCREMENT) == 1
    assert refusal(at(shop, US)) == ""


def test_with_local_acks_the_primary_of_two_regions_keeps_serving_without_the_other(start_cluster):
    cluster = start_cluster(regions=[US, EU])
    connection = create_shop(at(cluster, US, "postgres"))
    cluster.cli("table", "alter", "sql@shop", "--ack", "local")
    before = value(connection, INCREMENT)
    cluster.fault("kill", EU)

    def has_lost_its_lease() -> bool:
        (reply,) = cluster.redis(US).pipeline(transaction=False).get("sql@shop:key").execute(raise_on_error=False)
        return "lease" in str(reply)

    wait_until(has_lost_its_lease, "the lease expires")
    assert value(connection, INCREMENT) == before + 1
    cluster.fault("start", EU)
    assert value(at(cluster, EU).connect(), INCREMENT) == before + 2
