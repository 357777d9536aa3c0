"""`CREATE INDEX CONCURRENTLY` and `REINDEX CONCURRENTLY` beside writers."""

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from harness import wait_until
from sessions import AP, EU, US, failure, value

ROWS = 12_000
TABLE = f"CREATE TABLE t (id int PRIMARY KEY, n int, code int); INSERT INTO t SELECT g, g % 50, g FROM generate_series(1, {ROWS}) g"
PROGRESS = "SELECT command, phase, index_relid::regclass::text FROM pg_stat_progress_create_index WHERE datname = current_database()"
STATES = "SELECT indexrelid::regclass::text, indisvalid FROM pg_index WHERE indrelid = 't'::regclass AND NOT indisprimary ORDER BY 1"


@contextmanager
def writers(database, isolation: str):
    """Transactions of several statements, which keep `code` unique. None may wait long."""
    stop = threading.Event()

    def write(number: int) -> int:
        client, rng, count = database.connect(), random.Random(number), 0
        client.execute(f"SET lock_timeout = '10s'; SET default_transaction_isolation = '{isolation}'")
        while not stop.is_set():
            count += 1
            new, old = (number + 1) * 1_000_000 + count, rng.randrange(ROWS // 3) * 3 + number
            try:
                with client.transaction(force_rollback=rng.random() < 0.1):
                    client.execute(f"INSERT INTO t VALUES ({new}, {count % 50}, {new})")
                    client.execute(f"UPDATE t SET {rng.choice(['n = n + 1', 'code = -code', 'id = id'])} WHERE id = {old}")
                    client.execute(f"DELETE FROM t WHERE id = {rng.choice([new, new - 1, old + 3])}")
            except psycopg.errors.SerializationFailure:
                assert isolation != "read committed"
        return count

    with ThreadPoolExecutor() as pool:
        running = [pool.submit(write, number) for number in range(3)]
        try:
            yield
        finally:
            stop.set()
        assert all(it.result() > 5 for it in running)


def check_entries(client) -> None:
    for column in ("n", "code"):
        # The planner cannot see that this range has all rows.
        by_index = f"SELECT {column}, id FROM t WHERE {column} BETWEEN (SELECT -9000000) AND (SELECT 9000000)"
        assert f"t_{column}_idx" in str(client.execute(f"EXPLAIN {by_index}").fetchall())
        assert sorted(client.execute(by_index)) == sorted(client.execute(f"SELECT {column}, id FROM t"))


def build_and_rebuild(client) -> None:
    for statement in ("CREATE INDEX CONCURRENTLY ON t (n)", "CREATE UNIQUE INDEX CONCURRENTLY ON t (code)"):
        client.execute(statement)
    with client.transaction():
        client.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        check_entries(client)
    client.execute("REINDEX TABLE CONCURRENTLY t")


@pytest.mark.parametrize("isolation", [pytest.param("read committed", marks=pytest.mark.short), "repeatable read", "serializable"])
def test_an_index_that_is_built_beside_writers_has_every_row_once(database, isolation):
    (client := database.connect()).execute(TABLE)
    with writers(database, isolation):
        build_and_rebuild(client)
    check_entries(client)
    assert client.execute(STATES).fetchall() == [("t_code_idx", True), ("t_n_idx", True)]


@pytest.mark.parametrize("locality", ["REGIONAL", "GLOBAL", "REGIONAL BY ROW", "restricted"])
def test_the_same_from_other_regions(regional, locality):
    client = regional[EU].connect()
    if locality == "restricted":
        regional[US].alter(f'ADD SUPER REGION eu VALUES "{EU}"')
        locality = f'REGIONAL BY TABLE IN "{EU}"'
    create, insert = TABLE.split(";")
    client.execute(f"{create} LOCALITY {locality}")
    client.execute(insert)
    if locality == "REGIONAL BY ROW":
        client.execute(f"UPDATE t SET crdb_region = '{AP}' WHERE id % 2 = 0")
        client.execute("UPDATE t SET code = 1 WHERE id = 2")
        assert failure(client, "CREATE UNIQUE INDEX CONCURRENTLY once ON t (code)") == "23505"
        client.execute("DROP INDEX once")
        client.execute("UPDATE t SET code = 2 WHERE id = 2")
    (old := regional[EU].connect()).execute("BEGIN; INSERT INTO t VALUES (-5, 0, 0)")
    with ThreadPoolExecutor() as pool, old:
        building = pool.submit(build_and_rebuild, client)
        wait_until(lambda: regional[AP].connect().execute(PROGRESS).fetchall(), "the build waits")
        with writers(regional[EU], "read committed"):
            regional[EU].connect().execute("SET lock_timeout = '2s'; INSERT INTO t VALUES (-6, 0, 500000)")
            old.execute("COMMIT")
            building.result()
    check_entries(client)


def test_rows_that_one_transaction_has_locked_cost_a_build_few_commits(regional_cluster, regional):
    job, builder, client = (regional[US].connect() for _ in range(3))
    job.execute(TABLE)
    job.execute(f"BEGIN; SELECT FROM t WHERE id > {ROWS - 2000} FOR UPDATE")
    with ThreadPoolExecutor() as pool, job:
        building = pool.submit(builder.execute, "CREATE INDEX CONCURRENTLY ON t (n)")
        wait_until(lambda: value(client, "SELECT count(*) FROM pg_locks WHERE NOT granted"), "the build waits for a row")
        commits = regional_cluster.metric("lightcone_entries_decided_total", US)
        job.execute(f"UPDATE t SET n = n + 1 WHERE id > {ROWS - 1000}; COMMIT")
        building.result()
    assert regional_cluster.metric("lightcone_entries_decided_total", US) - commits < 200
    client.execute("CREATE INDEX ON t (code)")
    check_entries(client)


@pytest.mark.short
def test_a_copy_shows_its_progress(either):
    loader, client = either.connect(), either.connect()
    loader.execute("CREATE TABLE t (id int)")
    query = "SELECT relid::regclass::text, command, type FROM pg_stat_progress_copy WHERE tuples_processed > 0 AND bytes_processed > 0"
    with loader.cursor().copy("COPY t FROM STDIN") as copy:
        copy.write(b"1\n" * 200_000)
        wait_until(lambda: client.execute(query).fetchall() == [("t", "COPY FROM", "PIPE")], "the view has the rows")
    assert not client.execute(query).fetchall()


@pytest.mark.short
def test_a_build_waits_for_old_writers_only_and_can_be_cancelled_and_continued(database):
    old, builder, client = (database.connect() for _ in range(3))
    old.execute(TABLE)
    old.execute("BEGIN; UPDATE t SET n = 77 WHERE id = 1")
    builder.execute("SET statement_timeout = '60s'")
    with ThreadPoolExecutor() as pool:
        building = pool.submit(failure, builder, create := "CREATE INDEX CONCURRENTLY by_n ON t (n)")
        waiting = [("CREATE INDEX CONCURRENTLY", "waiting for writers before build", "by_n")]
        wait_until(lambda: client.execute(PROGRESS).fetchall() == waiting, "the build waits")
        client.execute("SET lock_timeout = '5s'; DELETE FROM t WHERE id = 2")
        builder.cancel()
        assert building.result() == "57014"
    assert client.execute(STATES).fetchall() == [("by_n", False)] and not client.execute(PROGRESS).fetchall()
    assert "by_n" not in str(client.execute("EXPLAIN SELECT * FROM t WHERE n = 77").fetchall())
    old.execute("COMMIT")
    builder.execute(create)
    assert client.execute(STATES).fetchall() == [("by_n", True)] and value(client, "SELECT id FROM t WHERE n = 77") == 1


@pytest.mark.short
def test_a_repeated_rebuild_removes_the_copy_of_the_interrupted_one(database):
    old, client = database.connect(), database.connect()
    old.execute("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE INDEX by_n ON t (n)")
    old.execute("BEGIN; INSERT INTO t VALUES (1, 77)")
    client.execute("SET statement_timeout = '2s'")
    assert failure(client, "REINDEX INDEX CONCURRENTLY by_n") == "57014"
    assert client.execute(STATES).fetchall() == [("by_n", True), ("by_n_ccnew", False)]
    old.execute("COMMIT")
    client.execute("RESET statement_timeout")
    client.execute("REINDEX INDEX CONCURRENTLY by_n")
    assert client.execute(STATES).fetchall() == [("by_n", True)] and value(client, "SELECT id FROM t WHERE n = 77") == 1


@pytest.mark.short
def test_duplicates_leave_an_invalid_index_as_in_postgresql(compare):
    def play(database):
        (client := database.connect()).execute("CREATE TABLE t (id int PRIMARY KEY, code int); INSERT INTO t VALUES (1, 1), (2, 1)")
        seen = [failure(client, "CREATE UNIQUE INDEX CONCURRENTLY once ON t (code)"), client.execute(STATES).fetchall()]
        seen += [failure(client, "CREATE TABLE c (code int REFERENCES t (code))"), failure(client, "INSERT INTO t VALUES (3, 3) ON CONFLICT (code) DO NOTHING")]
        client.execute("DELETE FROM t WHERE id = 2")
        client.execute("REINDEX INDEX CONCURRENTLY once")
        seen += [client.execute(STATES).fetchall(), failure(client, "INSERT INTO t VALUES (4, 1)")]
        client.execute("DROP INDEX once")
        return str(seen)

    compare(play)


@pytest.mark.parametrize("statement", ["REFRESH MATERIALIZED VIEW CONCURRENTLY totals", "REINDEX INDEX CONCURRENTLY by_n"])
def test_a_reader_in_another_region_outlasts_the_replacement_of_a_map(regional_cluster, regional, statement):
    (client := regional[US].connect()).execute(TABLE)
    client.execute("CREATE INDEX by_n ON t (n); CREATE MATERIALIZED VIEW totals AS TABLE t; CREATE UNIQUE INDEX ON totals (id)")
    report = "SELECT (SELECT sum(code) FROM totals), (SELECT sum(code) FROM t WHERE n = 7)"
    (reader := regional[EU].connect()).execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    first = reader.execute(report).fetchall()
    client.execute("UPDATE t SET code = code + 1 WHERE n = 7")
    client.execute(statement)
    # The primary's upkeep deletes the replaced map within a few seconds, and nothing shows that.
    time.sleep(8)
    regional_cluster.wait_converged()
    assert reader.execute(report).fetchall() == first
