"""Where the statements of a database with localities run, also while regions fail."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from databases import Database
from harness import Cluster, wait_until
from sessions import AP, EU, NEARBY, US, at, create_shop, failure, value, wait_running

SCHEMA = f"""
CREATE TABLE t (id int PRIMARY KEY, n int);
CREATE TABLE far (id int PRIMARY KEY, n int) LOCALITY REGIONAL BY TABLE IN "{AP}";
CREATE TABLE products (id int PRIMARY KEY) LOCALITY GLOBAL;
CREATE TABLE orders (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), product int REFERENCES products) LOCALITY REGIONAL BY ROW;
INSERT INTO t VALUES (1, 0); INSERT INTO far VALUES (1, 0); INSERT INTO products VALUES (1)
"""
ORDER = "INSERT INTO orders (product) VALUES (1) RETURNING crdb_region::text"


@pytest.fixture
def shop(regional: dict[str, Database]) -> dict[str, Database]:
    regional[US].run("psql", "-c", SCHEMA)
    return regional


@contextmanager
def forwards(cluster: Cluster, count: int, node: str = EU) -> Iterator[None]:
    before = cluster.metric("lightcone_sql_forwarded_total", node)
    yield
    assert cluster.metric("lightcone_sql_forwarded_total", node) - before == count


@contextmanager
def killed(cluster: Cluster, region: str) -> Iterator[None]:
    cluster.fault("kill", region)
    try:
        yield
    finally:
        cluster.fault("start", region)
        cluster.wait_ready()


def test_the_first_write_chooses_the_home(regional_cluster, shop):
    client = shop[EU].connect()
    with forwards(regional_cluster, 0):
        assert value(client, ORDER) == EU
        assert value(client, "SELECT count(*) FROM orders, products, t, far") == 1
        with client.transaction():
            client.execute(ORDER)
            client.execute("UPDATE t SET n = 1")
        client.execute("BEGIN")
        client.execute(ORDER)
        assert failure(client, "CREATE TABLE late (id int)") == "0A000"
        client.execute("ROLLBACK")
    with forwards(regional_cluster, 3):
        client.execute("UPDATE t SET n = n + %s", [1])
        client.execute("UPDATE far SET n = 5")
        client.execute("INSERT INTO orders (product, crdb_region) VALUES (1, %s)", [AP])
    with client.pipeline():
        for table in ("t", "far", "t"):
            for statement in ("BEGIN", f"UPDATE {table} SET n = n + 1", "COMMIT"):
                client.execute(statement)
    assert shop[AP].connect().execute("SELECT t.n, far.n FROM t, far").fetchone() == (4, 6)


def test_reads_and_savepoints_do_not_keep_a_migration_from_the_main_primary(shop):
    client = shop[EU].connect()
    steps = "BEGIN; TABLE orders; SAVEPOINT s; SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE a (); ROLLBACK TO s; CREATE TABLE b (); COMMIT"
    for statement in steps.split(";"):
        client.execute(statement)
    assert (value(client, "SHOW TimeZone"), failure(client, "TABLE a")) == ("UTC", "42P01")
    assert value(shop[AP].connect(), "SELECT count(*) FROM b") == 0
    client.execute("SELECT pg_advisory_lock(1)")
    assert value(client, ORDER) == EU
    assert not value(shop[AP].connect(), "SELECT pg_try_advisory_lock(1)")


def test_a_session_that_stays_can_use_its_own_rows_and_stale_ones(shop):
    client, writer = shop[EU].connect(options="-c lightcone.stay=on"), shop[EU].connect()
    assert value(client, ORDER) == EU
    for statement in ("TABLE t", "UPDATE far SET n = 1", "TABLE orders", "CREATE TABLE a ()"):
        assert failure(client, statement) == "55000", statement
    for _ in range(5):
        written = value(writer, "UPDATE far SET n = n + 1 RETURNING n")
        assert value(client, "SELECT n FROM far AS OF SYSTEM TIME follower_read_timestamp()") == written
    for reader, modes in [(client, "AS OF SYSTEM TIME follower_read_timestamp()"), (shop[EU].connect(), "ISOLATION LEVEL REPEATABLE READ READ ONLY")]:
        before = value(writer, "SELECT n FROM far")
        reader.execute(f"BEGIN {modes}")
        reader.execute("TABLE t")
        writer.execute("UPDATE t SET n = n + 1; UPDATE far SET n = n + 1")
        assert value(reader, "SELECT n FROM far") == before
        assert failure(reader, ORDER) == "25006"


def test_stale_reads_need_no_localities(regional_cluster):
    create_shop(at(regional_cluster, US, "postgres"), "plain").close()
    client = at(regional_cluster, EU, "plain").connect()
    client.execute("UPDATE t SET n = 7")
    with forwards(regional_cluster, 0):
        for time in ("follower_read_timestamp()", "with_max_staleness('1h')"):
            assert value(client, f"SELECT n FROM t AS OF SYSTEM TIME {time}") == 7
            client.execute(f"BEGIN AS OF SYSTEM TIME {time}")
            assert value(client, "SELECT n FROM t") == 7
            client.execute("COMMIT")
        assert failure(client, "SELECT n FROM t AS OF SYSTEM TIME '-1h'") == "0A000"
        client.execute("SET lightcone.stay = on")
        assert failure(client, "TABLE t") == "55000"


def test_cursors_and_temporary_tables_hold_a_session_that_can_still_write_anywhere(shop):
    for opening in ("DECLARE c CURSOR WITH HOLD FOR TABLE far", "CREATE TEMP TABLE scratch ()", "BEGIN; DECLARE c CURSOR FOR TABLE t"):
        with shop[EU].connect() as client:
            client.execute(opening)
            assert value(client, ORDER) == EU
            client.execute("UPDATE far SET n = n + 1")
            assert "CURSOR" not in opening or client.execute("FETCH c").fetchone() == (1, 0)
    assert value(shop[US].connect(), "SELECT n FROM far") == 3


def test_a_timeout_ends_the_wait_for_a_lock_in_another_region(shop):
    holder, client = shop[AP].connect(), shop[EU].connect()
    holder.execute("BEGIN; UPDATE far SET n = 1")
    assert failure(client, f"{ORDER}; SET LOCAL statement_timeout = 200; UPDATE far SET n = 2") == "57014"
    holder.execute("COMMIT")
    client.execute(f"{ORDER}; UPDATE far SET n = n + 2")
    assert client.execute("SELECT n, (SELECT count(*) FROM orders) FROM far").fetchone() == (3, 1)


@pytest.mark.short
def test_a_region_takes_orders_while_the_primary_region_is_down(regional_cluster, shop):
    client, local, spanning = (shop[EU].connect() for _ in range(3))
    local.execute(f"BEGIN; {ORDER}")
    spanning.execute(f"BEGIN; {ORDER}; UPDATE t SET n = 100")
    with killed(regional_cluster, US):
        assert value(shop[EU].connect(options="-c lightcone.stay=on"), ORDER) == EU
        local.execute("COMMIT")
        assert failure(spanning, "COMMIT") == "40001"
        assert value(client, "UPDATE t SET n = n + 1 RETURNING n") == 1
        assert value(spanning, "SELECT count(*) FROM orders") == 2


@pytest.mark.parametrize(("region", "parameters"), [(US, None), (US, [1]), (EU, [1])])
def test_an_autocommit_statement_runs_again_after_losing_a_participant(regional_cluster, shop, region, parameters):
    holder, observer = shop[US].connect(), shop[US].connect()
    holder.execute("BEGIN; SELECT FROM t FOR UPDATE")
    # NOWAIT takes the lock in ap-northeast at once. The statement then waits in us-east.
    statement = f"UPDATE t SET n = n + {'%s' if parameters else 1} WHERE EXISTS (SELECT FROM far FOR UPDATE NOWAIT) RETURNING n"
    with ThreadPoolExecutor() as pool:
        running = pool.submit(lambda: shop[region].connect().execute(statement, parameters).fetchall())
        try:
            wait_running(observer, statement.replace("%s", "$1"))
            wait_until(lambda: value(observer, "SELECT count(*) FROM pg_locks WHERE NOT granted"), "the statement waits")
            with killed(regional_cluster, AP):
                holder.execute("COMMIT")
                assert running.result() == [(1,)]
        finally:
            holder.close()
    assert value(observer, "SELECT n FROM t") == 1


def test_a_forwarded_write_takes_effect_once_when_its_home_fails_over(regional_cluster, shop):
    client, seen = shop[EU].connect(), []
    with ThreadPoolExecutor() as pool:
        running = pool.submit(lambda: seen.extend(value(client, "UPDATE far SET n = n + 1 RETURNING n") for _ in range(60)))
        wait_until(lambda: len(seen) > 3, "the client writes")
        with killed(regional_cluster, AP):
            running.result()
    assert seen == list(range(1, 61))


def test_the_second_node_of_a_region_stays_in_it(start_cluster):
    cluster = start_cluster(regions=[US, AP], nodes_per_region=2, options=NEARBY)
    database = at(cluster, US, "postgres").create("shop")
    database.alter(f'SET PRIMARY REGION "{US}"')
    database.run("psql", "-c", SCHEMA)
    clients = [at(cluster, f"{AP}/{it}").connect(options="-c lightcone.stay=on") for it in (1, 2)]
    for writer, reader in (clients, clients[::-1]):
        assert value(writer, ORDER) == AP
        assert value(writer, "UPDATE far SET n = n + 1 RETURNING n") == value(reader, "SELECT n FROM far")


def test_remote_regions_read_their_own_snapshots(start_cluster):
    cluster = start_cluster(options=(*NEARBY, "--remote", "moon,mars", "--mars-speedup", "500"))
    cluster.regions += ["moon", "mars"]
    writer = create_shop(at(cluster, US, "postgres"))

    def read(region: str) -> int | None:
        try:
            return value(at(cluster, region).connect(options="-c statement_timeout=2000"), "SELECT n FROM t")
        except psycopg.Error:
            return None

    for change in ("SELECT", f'ALTER DATABASE shop SET PRIMARY REGION "{US}"', "ALTER TABLE t SET LOCALITY REGIONAL BY ROW"):
        writer.execute(change)
        written = value(writer, "UPDATE t SET n = n + 1 RETURNING n")
        for region in ("moon", "mars"):
            wait_until(lambda it=region, n=written: read(it) == n, f"{region} has the row after {change}", 60)
            reader = at(cluster, region).connect()
            reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t; COMMIT")
            for statement in ("UPDATE t SET n = 0", "DROP TABLE t", "SELECT pg_advisory_lock(1)"):
                assert failure(reader, statement) == "25006"
    assert "COPY public.t" in at(cluster, "moon").run("pg_dump")

@pytest.mark.parametrize("begin", ["ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT 1", "READ ONLY; DECLARE c CURSOR FOR SELECT 1"])
def test_a_read_only_transaction_in_another_region_is_not_told_to_retry_in_vain(regional, begin):
    client = regional[EU].connect()
    for statement in f"BEGIN {begin}".split("; "):
        client.execute(statement)
    assert failure(client, "SELECT pg_advisory_lock(1)") == "0A000"
