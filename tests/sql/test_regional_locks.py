"""Waits and deadlocks that involve the primaries of several regions."""

import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import psycopg
import pytest
from harness import wait_until
from sessions import EU, US, failure, value

pytestmark = pytest.mark.short

TABLES = """
CREATE TABLE orders (id int PRIMARY KEY, n int DEFAULT 0) LOCALITY REGIONAL BY ROW;
CREATE TABLE lines (owner int REFERENCES orders ON DELETE CASCADE) LOCALITY REGIONAL BY ROW
"""
CHANGE = "UPDATE orders SET n = n + 1 WHERE id = {}"


@pytest.fixture
def clients(regional) -> Iterator[list[psycopg.Connection]]:
    """Connections from us-east, which has order 1, and from eu-west, which has order 2."""
    with regional[US].connect() as us, regional[EU].connect() as eu:
        us.execute(TABLES)
        us.execute("INSERT INTO orders VALUES (1)")
        eu.execute("INSERT INTO orders VALUES (2)")
        yield [us, eu]


@pytest.fixture
def start_waiting(regional):
    """Starts a statement, and returns its future tag or SQLSTATE once it waits at the primary in a region."""

    def run(connection: psycopg.Connection, statement: str) -> str:
        try:
            return connection.execute(statement).statusmessage
        except psycopg.Error as error:
            return error.sqlstate

    def start(connection: psycopg.Connection, statement: str, region: str) -> Future[str]:
        future = pool.submit(run, connection, statement)
        with regional[region].connect() as observer:
            waits = "SELECT count(*) FROM pg_locks WHERE NOT granted"
            wait_until(lambda: future.done() or value(observer, waits), f"{statement} waits")
        return future

    pool = ThreadPoolExecutor()
    yield start
    pool.shutdown(wait=False)


def test_a_deadlock_across_primaries_fails_one_transaction(clients, start_waiting):
    us, eu = clients
    us.execute(f"BEGIN; {CHANGE.format(1)}")
    eu.execute(f"BEGIN; {CHANGE.format(2)}")
    waiting = [start_waiting(us, CHANGE.format(2), EU), start_waiting(eu, CHANGE.format(1), US)]
    assert sorted(future.result() for future in waiting) == ["40P01", "UPDATE 1"]
    assert sorted(client.execute("COMMIT").statusmessage for client in clients) == ["COMMIT", "ROLLBACK"]
    assert us.execute("SELECT n FROM orders").fetchall() == [(1,), (1,)]


def test_only_lock_timeout_ends_a_wait_without_a_deadlock(clients, start_waiting):
    us, eu = clients
    us.execute(f"BEGIN; {CHANGE.format(1)}")
    eu.execute(f"BEGIN; {CHANGE.format(2)}; SAVEPOINT s; SET LOCAL lock_timeout = '200ms'")
    assert failure(eu, CHANGE.format(1)) == "55P03"
    eu.execute("ROLLBACK TO s")
    waiting = start_waiting(eu, CHANGE.format(1), US)
    # Several searches for deadlocks run meanwhile.
    time.sleep(2)
    us.execute("COMMIT")
    assert waiting.result() == "UPDATE 1"


def test_rows_are_locked_in_the_order_of_the_statement(clients, start_waiting):
    us, eu = clients
    us.execute(f"BEGIN; {CHANGE.format(1)}")
    waiting = start_waiting(eu, "SELECT id FROM orders ORDER BY id FOR UPDATE", US)
    us.execute(f"{CHANGE.format(2)}; COMMIT")
    assert waiting.result() == "SELECT 2"


@pytest.mark.parametrize("locality", ["REGIONAL BY ROW", "GLOBAL"])
def test_a_locked_parent_gets_no_child_from_another_region(clients, start_waiting, locality):
    us, eu = clients
    us.execute(f"ALTER TABLE orders SET LOCALITY {locality}")
    us.execute("BEGIN; SELECT FROM orders WHERE id = 1 FOR UPDATE")
    waiting = start_waiting(eu, "INSERT INTO lines VALUES (1)", EU)
    us.execute("DELETE FROM orders WHERE id = 1; COMMIT")
    assert waiting.result() == "23503"


def test_ddl_on_a_global_parent_waits_for_a_new_child_of_another_region(clients, start_waiting):
    us, eu = clients
    us.execute("ALTER TABLE orders SET LOCALITY GLOBAL")
    eu.execute("BEGIN; INSERT INTO lines VALUES (1)")
    waiting = start_waiting(us, "ALTER TABLE orders ADD note text", EU)
    assert not waiting.done()
    eu.execute("COMMIT")
    assert waiting.result() == "ALTER TABLE"


def test_a_cursor_locks_a_row_of_another_region_when_it_is_fetched(clients, start_waiting):
    us, eu = clients
    us.execute("BEGIN; DECLARE jobs CURSOR FOR SELECT id, n FROM orders ORDER BY id FOR UPDATE")
    assert us.execute("FETCH 1 FROM jobs").fetchall() == [(1, 0)]
    eu.execute(CHANGE.format(2))
    assert us.execute("FETCH ALL FROM jobs").fetchall() == [(2, 1)]
    assert failure(eu, "SELECT FROM orders WHERE id = 2 FOR UPDATE NOWAIT") == "55P03"


def test_a_deferrable_reader_of_all_regions_lets_a_running_report_commit(clients, regional):
    report, serializable = clients[0], "BEGIN ISOLATION LEVEL SERIALIZABLE"
    report.execute("CREATE TABLE batch AS SELECT 1 AS n; CREATE TABLE totals (n int)")
    report.execute(f"{serializable}; INSERT INTO totals SELECT n FROM batch")
    with regional[US].connect() as other, regional[US].connect() as reader, ThreadPoolExecutor() as pool:
        other.execute(f"{serializable}; UPDATE batch SET n = 2; COMMIT")
        reader.execute(f"{serializable} READ ONLY DEFERRABLE")
        total = pool.submit(value, reader, "SELECT sum(totals.n + batch.n) FROM totals, batch")
        state = f"SELECT state FROM pg_stat_activity WHERE pid = {reader.info.backend_pid}"
        wait_until(lambda: total.done() or value(other, state) == "active", "the reader has begun")
        assert report.execute("COMMIT").statusmessage == "COMMIT"
        assert total.result() == 3
