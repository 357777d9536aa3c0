"""Each database is in one shard, and every node serves it."""

from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import psycopg
import pytest
from changes.consumers import Follower, lines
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
from spares import with_spares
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


def test_statements_on_a_moving_database_are_retryable_unless_their_connection_ends(shards):
    slot, states = key_slot(b"sql@busy"), {"TABLE t": [], INCREMENT: []}
    create_shop(at(shards, US, "postgres"), "busy").close()

    def repeat(node: str, statement: str, move: Future) -> None:
        while not move.done():
            try:
                with at(shards, node, "busy").connect() as client:
                    while not move.done():
                        client.execute(statement)
                        states[statement].append("done")
            except psycopg.Error as error:
                states[statement].append(error.sqlstate)

    for target in (1 - slot // 8192, slot // 8192):
        with ThreadPoolExecutor(5) as pool:
            move = pool.submit(shards.cli, "shard", "move", "--slots", f"{slot}-{slot}", "--to", str(target))
            clients = [pool.submit(repeat, node, it, move) for node in (US, EU) for it in states]
            for task in (move, *clients):
                task.result()
    reads, writes = states.values()
    expected = {"done", "40001", "57P01", "57P03", None}
    # The receipt of a forwarded write moves with the database, so the old shard cannot tell its outcome.
    assert set(reads) <= expected and set(writes) <= expected | {"08007"}
    unacknowledged = value(at(shards, US, "busy").connect(), "SELECT n FROM t") - writes.count("done")
    assert 0 <= unacknowledged <= writes.count("08007") + writes.count("57P01")
    at(shards, US, "postgres").run("psql", "-c", "DROP DATABASE busy WITH (FORCE)")


def test_one_cursor_follows_a_database_through_a_split_moves_and_a_removal(tmp_path, request):
    name, table, numbers = NAMES[1], f"sql@{NAMES[1]}", []
    slots = "{0}-{0}".format(key_slot(table.encode()))

    def write() -> None:
        wait_until(lambda: not refusal(at(cluster, US, name)), "the database is served")
        with at(cluster, US, name).connect() as client:
            numbers.append(value(client, INCREMENT))
            client.execute(f"ALTER TABLE t ADD c{len(numbers)} int; INSERT INTO kept VALUES ({len(numbers)})")

    def check(events: list[dict]) -> None:
        rows = [it["row"] for it in events if it["event"] == "change" and it["table"] == "t"]
        assert [(row["n"], len(row)) for row in rows] == [(number, number + 1) for number in numbers]
        last = max(at for at, it in enumerate(events) if it["event"] == "snapshot_begin")
        assert sorted(it["row"]["n"] for it in events[last:] if "row" in it and it["table"] == "kept") == numbers

    with with_spares(tmp_path) as cluster:
        create_shop(at(cluster, US, "postgres"), name).execute("CREATE TABLE kept (n int)")
        live = Follower(tmp_path, [cluster.url(EU)], [table, "--all-shards", "--snapshot"])
        request.addfinalizer(live.stop)
        live.wait_for(event="caught_up")
        events = lines(cluster.run("changes", table, "--all-shards"))
        write()
        for step in (["add"], *(["move", "--slots", slots, "--to", shard] for shard in "01")):
            cluster.cli("shard", *step)
            write()
        events += lines(cluster.run("changes", table, "--cursor", events[-1]["cursor"]))
        check(events)
        assert [it["shard"] for it in events if it["event"] == "snapshot_begin"] == [1, 0, 1]
        live.wait_for(table="kept", row={"n": numbers[-1]})
        for end, event in enumerate(events, 1):
            check(events[:end] + lines(cluster.run("changes", table, "--cursor", event["cursor"], node=EU)))
        cluster.cli("shard", "remove", "1")
        write()
        live.wait_for(table="kept", row={"n": numbers[-1]})
        check(live.events())


def test_restricted_rows_change_shard_without_leaving_their_region(tmp_path, monkeypatch):
    name, secret, frames = NAMES[1], "Cnry7Qz", tmp_path / "frames"
    frames.mkdir()
    monkeypatch.setenv("LIGHTCONE_TEST_FRAMES", str(frames))
    move = ("move", "--slots", "{0}-{0}".format(key_slot(f"sql@{name}".encode())), "--to")
    with with_spares(tmp_path, spares=2) as cluster:
        inside, outside = at(cluster, EU, name), at(cluster, US, name)
        at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE {name} PRIMARY REGION "{US}"')
        outside.connect().execute(f'CREATE TABLE pay (note text) LOCALITY REGIONAL BY TABLE IN "{EU}"')
        outside.alter(f'ADD SUPER REGION eu VALUES "{EU}"')
        # The second `add` makes new nodes read the journal of a shard that has lost the database.
        for number, step in enumerate([["add"], [*move, "0"], [*move, "1"], ["add"], ["remove", "1"]], 1):
            inside.connect().execute(f"INSERT INTO pay VALUES ('{secret}')")
            cluster.cli("shard", *step)
            wait_until(lambda: not refusal(inside) and not refusal(outside), "the database is served")
            assert value(inside.connect(), f"SELECT count(*) FROM pay WHERE note = '{secret}'") == number
            assert failure(outside.connect(), "TABLE pay") == "42501"
        for region in (US, EU):
            assert (secret in cluster.cli("changes", f"sql@{name}", "--all-shards", "--snapshot", node=region)) == (region == EU)
    found = [str(it.relative_to(tmp_path)) for it in tmp_path.rglob("*") if it.is_file() and secret.encode() in it.read_bytes()]
    assert found and not [path for path in found if US in path]


def test_rows_of_a_database_dropped_in_another_shard_stay_restricted_when_its_slot_returns(tmp_path, monkeypatch):
    (frames := tmp_path / "frames").mkdir()
    monkeypatch.setenv("LIGHTCONE_TEST_FRAMES", str(frames))
    name, secret = NAMES[1], b"Cnry7Qz"
    with with_spares(tmp_path, spares=2) as cluster:
        admin, inside = at(cluster, US, "postgres"), at(cluster, EU, name)
        admin.connect().execute(f'CREATE DATABASE {name} PRIMARY REGION "{US}"')
        inside.alter(f'ADD SUPER REGION eu VALUES "{EU}"')
        inside.connect().execute(f'CREATE TABLE pay (note text) LOCALITY REGIONAL BY TABLE IN "{EU}"')
        inside.connect().execute(f"INSERT INTO pay VALUES ('{secret.decode()}')")
        cluster.cli("shard", "add")
        wait_until(lambda: not refusal(admin) and not refusal(inside), "the databases are served")
        admin.connect().execute(f"DROP DATABASE {name} WITH (FORCE)")
        wait_until(lambda: cluster.run("table", "show", f"sql@{name}").returncode, "the tables are dropped")
        cluster.cli("shard", "remove", "1")
        cluster.cli("shard", "add")
    found = [str(it.relative_to(tmp_path)) for it in tmp_path.rglob("*") if it.is_file() and secret in it.read_bytes()]
    assert found and not [path for path in found if US in path]


def test_a_purge_covers_the_shard_that_has_lost_all_its_databases(tmp_path):
    with with_spares(tmp_path, [US]) as cluster:
        with at(cluster, US, "postgres").connect() as client:
            for statement in ("CREATE TABLE t (note text)", "INSERT INTO t VALUES ('Cnry7Qz')", "DELETE FROM t"):
                client.execute(statement)
        cluster.cli("shard", "add")
        cluster.cli("erase", "purge")
        nodes = cluster.http("GET", "/v1/erasures")[1]["erasures"][0]["nodes"]
        assert {node["shard"] for node in nodes} == {0, 1}


def test_another_region_serves_the_databases_of_a_failed_node_unless_they_are_restricted(tmp_path):
    other = next(f"e{it}" for it in count() if key_slot(f"sql@e{it}".encode()) >= 8192)
    with sharded(tmp_path, regions=(US, EU, "ap-northeast")) as cluster:
        for name in (NAMES[1], other):
            create_shop(at(cluster, US, "postgres"), name).close()
        at(cluster, US, other).alter(f'SET PRIMARY REGION "{US}"')
        at(cluster, US, other).alter(f'ADD SUPER REGION us VALUES "{US}"')
        at(cluster, US, NAMES[1]).alter(f'SET PRIMARY REGION "{EU}"')
        at(cluster, US, NAMES[1]).connect().execute("CREATE TABLE visits (n int) LOCALITY REGIONAL BY ROW")
        cluster.fault("kill", f"{US}/s1")
        wait_until(lambda: not refusal(at(cluster, US, NAMES[1])), "a client connects")
        assert value(client := at(cluster, US, NAMES[1]).connect(), INCREMENT) == 1
        assert value(client, "INSERT INTO visits VALUES (1) RETURNING crdb_region::text") == US
        assert "placement forbids" in refusal(at(cluster, US, other))


def test_a_failed_shard_takes_only_its_own_databases(shards):
    kept, lost = (at(shards, US, name).connect() for name in NAMES)
    for region in (US, EU):
        shards.fault("kill", f"{region}/s1")
    try:
        wait_closed(lost)
        assert "shard 1 is unreachable" in refusal(at(shards, US, NAMES[1]))
        assert failure(kept, f"DROP DATABASE IF EXISTS {NAMES[1]}") == "57P03"
        assert value(kept, INCREMENT)
    finally:
        for region in (US, EU):
            shards.fault("start", f"{region}/s1")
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
