"""Each database is in one shard, and every node serves it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import psycopg
import pytest
from harness import wait_until
from redis.crc import key_slot
from restoring import lightcone
from sessions import (
    EU,
    NEARBY,
    US,
    at,
    create_shop,
    failure,
    refusal,
    serve_sql,
    value,
    wait_closed,
    wait_running,
)
from sharded import sharded
from splitting import enable_shards

# One database for each half of the slots.
NAMES = [next(f"d{it}" for it in count() if key_slot(f"sql@d{it}".encode()) // 8192 == half) for half in (0, 1)]
INCREMENT = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"
LIST = "SELECT array_agg(datname::text ORDER BY datname) FROM pg_database"
SLEEP = "SELECT pg_sleep(600)"


@pytest.fixture(scope="module")
def shards(tmp_path_factory):
    with sharded(tmp_path_factory.mktemp("s")) as cluster:
        for name in NAMES:
            create_shop(at(cluster, US, "postgres"), name).close()
        yield cluster


def check_large_pipeline(client: psycopg.Connection) -> None:
    with client.pipeline():
        results = [client.execute("SELECT %s::text", [str(it % 10) * 500_000]) for it in range(40)]
    assert all(result.fetchone() == (str(it % 10) * 500_000,) for it, result in enumerate(results))


def test_every_node_serves_lists_and_changes_every_database(shards):
    shards.create_table("copied")
    for name, other in (NAMES, NAMES[::-1]):
        assert [value(at(shards, node, name).connect(), INCREMENT) for node in shards.nodes] == [1, 2, 3, 4]
        client = at(shards, EU, name).connect()
        assert value(client, LIST) == sorted([*NAMES, "postgres"])
        assert failure(client, f"CREATE DATABASE {other}") == "42P04"
        client.execute(f"ALTER DATABASE {other} SET lock_timeout = '7s'")
        client.execute(f'ALTER DATABASE {other} SET PRIMARY REGION "{US}"')
        assert value(at(shards, EU, other).connect(), "SHOW lock_timeout") == "7s"
    assert all("does not exist" in refusal(at(shards, node, "missing")) for node in shards.nodes)


def test_a_connection_through_another_shard_has_pipelines_and_cancel_requests(shards):
    client, observer = (at(shards, node, NAMES[1]).connect() for node in (US, f"{US}/s1"))
    check_large_pipeline(client)
    with ThreadPoolExecutor() as pool:
        sleeping = pool.submit(failure, client, SLEEP)
        wait_running(observer, SLEEP)
        client.cancel_safe()
        assert sleeping.result() == "57014"
    client.execute("SELECT pg_advisory_lock(1)")
    client.pgconn.send_query(SLEEP.encode())
    client.close()
    wait_until(lambda: value(observer, "SELECT pg_try_advisory_lock(1)"), "the session ends with its client")


def test_grants_hashes_and_http_queries_span_shards(shards):
    admin = at(shards, US, NAMES[1]).connect()
    admin.execute("CREATE USER clerk PASSWORD 'secret'")
    admin.execute("GRANT SELECT ON t TO clerk")
    body, clerk = {"database": NAMES[1], "sql": "SELECT user FROM t; DELETE FROM t"}, {"Authorization": "Bearer clerk:secret"}
    answer = shards.http("POST", "/v1/sql/queries", body, headers=clerk)[1]
    assert (answer["results"][0]["rows"], answer["error"]["code"]) == ([["clerk"]], "42501")
    assert "SELECT user FROM t" in str(shards.http("GET", f"/v1/sql/databases/{NAMES[1]}/statements"))
    for number in range(20):
        shards.redis(US).hset(f"carts:{number}", "a", 1)
    assert value(admin, "SELECT count(*) FROM redis_hashes('carts')") == 20


def test_admin_commands_find_the_shard_of_a_database_and_only_that_has_its_feed(shards):
    for number, (own, other) in enumerate([(US, f"{US}/s1"), (f"{US}/s1", US)]):
        table = f"sql@{NAMES[number]}"
        for home in (EU, US):
            shards.cli("home", "move", table, "--to", home, node=other)
            assert home in shards.json("table", "show", table, node=other)["policy"]["writers"]
        assert '"key":{"id":1}' in shards.cli("changes", table, "--snapshot", node=own)
        assert f"a node of shard {number}" in shards.run("changes", table, node=other).stderr


def test_a_database_moves_with_its_slot_there_and_back(shards):
    slot, database = key_slot(b"sql@moving"), at(shards, EU, "moving")
    with create_shop(at(shards, US, "postgres"), "moving") as client:
        client.execute(f'ALTER DATABASE moving SET PRIMARY REGION "{US}"')
        client.execute("ALTER DATABASE moving SET lock_timeout = '9s'")
        client.execute(f'ALTER TABLE t SET LOCALITY REGIONAL BY TABLE IN "{EU}"')
        client.execute("CREATE TABLE log (id serial PRIMARY KEY, n int UNIQUE)")
        client.execute("INSERT INTO log (n) SELECT -generate_series(1, 5000)")
    acknowledged = []
    for target in (1 - slot // 8192, slot // 8192):
        idle = database.connect()
        with ThreadPoolExecutor() as pool:
            move = pool.submit(shards.cli, "shard", "move", "--slots", f"{slot}-{slot}", "--to", str(target))
            while not move.done():
                with suppress(psycopg.OperationalError), database.connect() as client:
                    with client.transaction():
                        client.execute("INSERT INTO log (n) VALUES (%s)", [number := value(client, INCREMENT)])
                    acknowledged.append(number)
            move.result()
        wait_closed(idle)
        with database.connect() as client:
            logged = value(client, "SELECT array_agg(n ORDER BY n) FROM log WHERE n > 0")
            assert logged == list(range(1, value(client, "SELECT n FROM t") + 1))
            assert acknowledged == sorted(set(acknowledged) & set(logged))
            assert value(client, "SELECT count(id) FROM log") == 5000 + len(logged)
            assert (value(client, "SHOW lock_timeout"), value(client, LIST).count("moving")) == ("9s", 1)
    at(shards, US, "postgres").run("psql", "-c", "DROP DATABASE moving WITH (FORCE)")


@pytest.mark.long
def test_a_move_never_denies_the_database_and_expires_its_cursor(shards, tmp_path):
    slot, nodes, cursor = key_slot(b"sql@fed"), (US, f"{US}/s1"), tmp_path / "cursor"
    source, target = slot // 8192, 1 - slot // 8192
    create_shop(at(shards, US, "postgres"), "fed").close()
    feed = ("changes", "sql@fed", "--snapshot", "--cursor-file", str(cursor))
    shards.cli(*feed, node=nodes[source])
    with ThreadPoolExecutor() as pool:
        move = pool.submit(shards.cli, "shard", "move", "--slots", f"{slot}-{slot}", "--to", str(target))
        while not move.done():
            assert "does not exist" not in refusal(at(shards, nodes[source], "fed"))
        move.result()
    wait_until(lambda: "link addresses are" in shards.run(*feed, node=nodes[source]).stderr, "the source names the target")
    assert "cursor_expired" in shards.run(*feed, node=nodes[target]).stderr
    cursor.unlink()
    assert '"key":{"id":1}' in shards.cli(*feed, node=nodes[target])
    at(shards, US, "postgres").run("psql", "-c", "DROP DATABASE fed WITH (FORCE)")


def test_a_failed_shard_takes_only_its_own_databases(shards):
    kept, lost = (at(shards, US, name).connect() for name in NAMES)
    shards.fault("kill", f"{US}/s1")
    try:
        wait_closed(lost)
        assert "shard 1 is unreachable" in refusal(at(shards, US, NAMES[1]))
        assert failure(kept, f"DROP DATABASE IF EXISTS {NAMES[1]}") == "57P03"
        assert value(kept, INCREMENT)
    finally:
        shards.fault("start", f"{US}/s1")
        shards.wait_ready()


def test_a_client_with_tls_reads_and_writes_at_once_through_another_shard(nodes):
    server = serve_sql(node := nodes.init(US))
    files = 'certificate_file = "node.pem"\nkey_file = "node.key"'
    node.config.write_text(node.config.read_text().replace("[resp]\n", f"[resp]\n{files}\n"))
    node.start()
    nodes.join(node, US).start()
    for command in ("enable", "split"):
        wait_until(lambda it=command: lightcone("shard", it, "--at", node.url).returncode == 0, f"shard {command}")
    wait_until(lambda: not refusal(server), "both shards serve")
    for name in NAMES:
        check_large_pipeline(server.create(name).connect(sslmode="require"))


def test_a_split_divides_the_databases(start_cluster):
    cluster = start_cluster(regions=[US, EU], nodes_per_region=2, options=NEARBY)
    for name in NAMES:
        with create_shop(at(cluster, US, "postgres"), name) as client:
            client.execute(f'ALTER DATABASE {name} SET PRIMARY REGION "{US}"')
            client.execute(f'ALTER TABLE t SET LOCALITY REGIONAL BY TABLE IN "{EU}"')
    enable_shards(cluster)
    cluster.cli("shard", "split")
    for name in NAMES:
        for number, node in enumerate(cluster.nodes, 1):
            database = at(cluster, node, name)
            wait_until(lambda it=database: not refusal(it), f"{node} serves {name}")
            assert value(database.connect(), INCREMENT) == number
    server = at(cluster, US, "postgres")
    assert value(server.connect(), LIST) == sorted([*NAMES, "postgres"])
    for name in NAMES:
        server.run("psql", "-c", f"DROP DATABASE {name} WITH (FORCE)")
        assert value(create_shop(server, name), INCREMENT) == 1
