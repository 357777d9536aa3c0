"""Transactions that exceed their memory and one entry of the journal, and reads that outlast many writes."""

import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from harness import wait_until
from restoring import moment
from sessions import AP, EU, NEARBY, US, at, failure, serve_sql, value
from test_changes import Feed, brief, copy_of, rows_of, without_cursors
from test_restore import archiving, as_of, connect
from test_spilling import small_node, spilled_bytes

ROWS = 3000
TABLE = f"""
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, body text);
CREATE INDEX ON t (n);
INSERT INTO t SELECT g, 0, repeat(md5(g::text), 160) FROM generate_series(1, {ROWS}) g
"""
# From the rows, and from the index.
STATE = "SELECT count(*), min(n), max(n), (SELECT count(*) FROM t WHERE n = (SELECT max(n) FROM t)) FROM t"


def state(connection: psycopg.Connection) -> tuple:
    return connection.execute(STATE).fetchone()


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_a_migration_with_savepoints_upserts_and_cascades(compare, level):
    def play(database):
        (client := database.connect()).execute(TABLE)
        client.execute("CREATE TABLE c (id int REFERENCES t ON UPDATE CASCADE ON DELETE CASCADE, body text)")
        client.execute("CREATE INDEX ON c (id); INSERT INTO c SELECT id, body FROM t")
        client.execute(f"BEGIN ISOLATION LEVEL {level}; UPDATE t SET n = id; DECLARE early CURSOR FOR SELECT sum(n) FROM t")
        client.execute("SAVEPOINT s; DELETE FROM t WHERE id > 10; ROLLBACK TO s; UPDATE t SET id = -id")
        seen = [failure(client, "SAVEPOINT s; UPDATE t SET n = 1 / (id + 2999)")]
        client.execute("ROLLBACK TO s; DELETE FROM t WHERE id % 3 = 0")
        client.execute("INSERT INTO t SELECT -g, 0, repeat('x', 5000) FROM generate_series(1, 4000) g ON CONFLICT (id) DO UPDATE SET n = t.n + 1")
        seen += [value(client, "FETCH early"), client.execute("COMMIT").statusmessage, state(client)]
        return str([*seen, *(value(client, f"SELECT md5(string_agg({it}::text, '' ORDER BY id)) FROM {it}") for it in "tc")])

    compare(play)


@pytest.mark.short
def test_other_rows_stay_writable_and_the_changed_ones_are_locked(database):
    large, other = database.connect(), database.connect()
    large.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(0, 60000), 0")
    large.execute("BEGIN; UPDATE t SET n = 1 WHERE id > 0")
    other.execute("SET lock_timeout = '200ms'; UPDATE t SET n = 7 WHERE id = 0; INSERT INTO t VALUES (-1, 7)")
    assert failure(other, "DELETE FROM t WHERE id = 1") == "55P03"
    assert other.execute("SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED").fetchall() == [(-1,), (0,)]
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(other.execute, "RESET lock_timeout; UPDATE t SET n = n + 1 WHERE id = 1")
        wait_until(lambda: value(large, "SELECT count(*) FROM pg_locks WHERE NOT granted"), "the writer waits")
        large.execute("COMMIT")
        waiting.result()
    assert value(other, "SELECT sum(n) FROM t") == 60000 + 15


@pytest.mark.short
def test_a_timeout_a_crash_or_a_lack_of_space_leaves_all_or_nothing(nodes):
    server = serve_sql(node := nodes.init(US), "temporary_bytes_max = 25000000")
    node.start()
    (client := server.connect()).execute(TABLE)
    assert failure(client, f"INSERT INTO t SELECT id + g * {ROWS}, 0, body FROM t, generate_series(1, 3) g") == "53400"
    began = time.monotonic()
    client.execute("UPDATE t SET n = 1")
    lasts, n = time.monotonic() - began, 1
    for step in range(1, 9):
        with ThreadPoolExecutor() as pool:
            updating = pool.submit(client.execute, "UPDATE t SET n = n + 1")
            time.sleep(lasts * step / 8)
            if step % 2:
                client.cancel()
                possible = (n,) if updating.exception() else (n + 1,)
            else:
                node.stop(is_crash=True)
                possible = (n, n + 1) if updating.exception() else (n + 1,)
                node.start()
        count, n, high, indexed = state(client := server.connect())
        assert (count, high, indexed) == (ROWS, n, ROWS) and n in possible and spilled_bytes(node) == 0
    client.execute("DROP TABLE t")
    wait_until(lambda: node.get("/status")["store_bytes"] < 200_000, "no block of an overlay is left", timeout_s=60)


def test_a_load_of_children_locks_only_their_parents(database):
    loader, client = database.connect(), database.connect()
    client.execute("CREATE TABLE p (id int PRIMARY KEY, n int); CREATE TABLE c (id int REFERENCES p); INSERT INTO p SELECT generate_series(0, 60000)")
    client.execute("INSERT INTO c VALUES (1)")  # A load into an empty table locks that table.
    loader.execute("BEGIN; INSERT INTO c SELECT generate_series(1, 60000)")
    client.execute("SET lock_timeout = '1s'; INSERT INTO p VALUES (-1); UPDATE p SET n = 1 WHERE id = 7; DELETE FROM p WHERE id = 0")
    assert failure(client, "DELETE FROM p WHERE id = 59999") == "55P03"


def test_the_checks_of_foreign_keys_spill(nodes):
    node, server = small_node(nodes)
    node.start()
    (client := server.connect()).execute("""
        CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (id int PRIMARY KEY REFERENCES p DEFERRABLE INITIALLY DEFERRED);
        INSERT INTO c SELECT generate_series(1, 40000); INSERT INTO p SELECT generate_series(1, 40000)""")
    assert failure(client, "DELETE FROM p; DELETE FROM c WHERE id <> 77") == "23503"
    client.execute("BEGIN; SAVEPOINT s; DELETE FROM p; ROLLBACK TO s; DELETE FROM p WHERE id > 5; DELETE FROM c WHERE id > 5; COMMIT")
    assert value(client, "SELECT count(*) FROM p") == 5


def test_a_feed_shows_the_rows_once_at_the_commit_and_resumes_within_it(regional_cluster, regional):
    feed = Feed(regional_cluster, regional[US])
    events = feed.read(TABLE, f"CREATE TABLE log (n int); ALTER TABLE t ADD home crdb_internal_region NOT NULL DEFAULT '{US}'", "ALTER TABLE t SET LOCALITY REGIONAL BY ROW AS home")
    events += feed.read(f"UPDATE t SET home = '{EU}' WHERE id % 2 = 0")
    changes = feed.read("UPDATE t SET n = 1; UPDATE t SET id = -id WHERE id <= 10; INSERT INTO log VALUES (1)", "DELETE FROM t WHERE id = 11")
    assert [it[0] for it in brief(changes)] == ["delete"] * 10 + ["set"] * (ROWS + 1) + ["delete"]
    assert copy_of(events + changes) == rows_of(feed.sql)
    regional_cluster.wait_converged()
    assert without_cursors(feed.since(changes[2000]["cursor"], node=AP)) == without_cursors(changes[2001:])
    assert copy_of(feed.since(None)) == rows_of(feed.sql)


def test_restricted_rows_are_loaded_and_changed_in_their_region(regional_cluster, regional):
    regional[US].alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    client = regional[EU].connect()
    client.execute(f'CREATE TABLE t (id int PRIMARY KEY, n int, body text) LOCALITY REGIONAL BY TABLE IN "{EU}"')
    client.execute(f"INSERT INTO t SELECT g, 0, repeat('canary-41', 600) FROM generate_series(1, {ROWS}) g")
    client.execute("UPDATE t SET n = 1")
    assert state(client) == (ROWS, 1, 1, ROWS)
    files = [it for node in (US, AP) for it in regional_cluster.directory(node).rglob("*") if it.is_file()]
    assert not [it for it in files if it.exists() and b"canary-41" in it.read_bytes()]


@pytest.mark.parametrize("share", [0.3, 0.6, 0.75, 0.9])
def test_a_failover_keeps_all_of_a_transaction_or_nothing(start_cluster, share):
    cluster = start_cluster(options=NEARBY)
    (client := at(cluster, US, "postgres").create("shop").connect()).execute(TABLE)
    client.execute(f"INSERT INTO t SELECT id + {ROWS}, n, body FROM t")
    feed = Feed(cluster, at(cluster, EU), node=EU)
    began = time.monotonic()
    client.execute("UPDATE t SET n = 1")
    with ThreadPoolExecutor() as pool:
        lasts, updating = time.monotonic() - began, pool.submit(client.execute, "UPDATE t SET n = 2")
        time.sleep(lasts * share)
        cluster.fault("kill", US)
        possible = (1, 2) if updating.exception() else (2,)
    other = at(cluster, AP).connect()
    count, low, high, indexed = state(other)
    assert (count, indexed) == (2 * ROWS, 2 * ROWS) and low == high in possible
    other.execute("UPDATE t SET n = n + 1 WHERE id % 1000 = 0")
    other.execute("UPDATE t SET n = n + 10")
    assert value(other, "SELECT sum(n) FROM t") == 2 * ROWS * (low + 10) + 6
    wait_until(lambda: value(feed.sql, "SELECT min(n) FROM t") == low + 10, "eu-west has the last commit")
    cluster.fault("start", US)
    cluster.wait_converged()
    assert copy_of(feed.first + feed.read()) == rows_of(other)


def test_a_restore_to_any_time_has_all_of_a_transaction_or_nothing(nodes, tmp_path):
    node = archiving(nodes.init(US), tmp_path, US)
    node.start().wait_archived(1)
    (client := node.sql.create("shop").connect()).execute(TABLE)
    client.execute(f"INSERT INTO t SELECT id + {ROWS}, n, body FROM t")
    before = moment()
    client.execute("UPDATE t SET n = 1")
    after, found = moment(), []
    client.execute("ERASE FROM t WHERE id = 5")
    for step in range(13):
        client.execute(f"RESTORE DATABASE shop {as_of(before + (after - before) * step // 12)} INTO copy{step}")
        count, low, high, indexed = state(connect(node, f"copy{step}"))
        assert (count, indexed, low) == (2 * ROWS - 1, 2 * ROWS - 1, high)
        found.append(low)
    assert found == sorted(found) and (found[0], found[-1]) == (0, 1)


def test_an_old_snapshot_outlasts_more_writes_than_the_memory_holds(database):
    reader, writer, client = (database.connect() for _ in range(3))
    client.execute(f"{TABLE}; CREATE TABLE u AS SELECT 1 AS id, 0 AS n UNION SELECT 2, 0")
    for connection in (reader, writer):
        connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE u")
    # New rows each time, so that no image replaces another: 20 times 15 MB.
    for _ in range(20):
        client.execute(f"WITH old AS (DELETE FROM t RETURNING *) INSERT INTO t SELECT id + {ROWS}, n + 1, body FROM old")
    client.execute("UPDATE u SET n = n WHERE id = 1")
    assert state(reader) == (ROWS, 0, 0, ROWS) and state(client) == (ROWS, 20, 20, ROWS)
    writer.execute("UPDATE u SET n = 5 WHERE id = 2")
    assert failure(writer, "UPDATE u SET n = 5 WHERE id = 1") == "40001"


@pytest.mark.parametrize("statement", [pytest.param("DELETE FROM t", marks=pytest.mark.short), "TRUNCATE t", "DROP TABLE t"])
def test_the_disk_space_of_removed_rows_returns(nodes, statement):
    server = serve_sql(node := nodes.init(US))
    node.start()
    incompressible = "(SELECT string_agg(gen_random_uuid()::text, '') FROM generate_series(1, 100) WHERE g > 0)"
    server.connect().execute(f"CREATE TABLE t AS SELECT {incompressible} FROM generate_series(1, 6000) g")
    node.stop()
    assert node.start().get("/status")["store_bytes"] > 15e6
    server.connect().execute(statement)
    wait_until(lambda: node.get("/status")["store_bytes"] < 1e6, "the store shrinks", timeout_s=60)
