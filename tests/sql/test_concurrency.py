"""Locks and constraints under concurrent transactions. Every test runs on Lightcone and on PostgreSQL."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack

import psycopg
import pytest
from databases import Database
from harness import wait_until

pytestmark = pytest.mark.short

TABLES = """
    CREATE TABLE parent (id int PRIMARY KEY, n int DEFAULT 0, late int UNIQUE DEFERRABLE INITIALLY DEFERRED);
    CREATE TABLE child (parent int REFERENCES parent);
    CREATE TABLE cascading (parent int REFERENCES parent ON DELETE CASCADE);
    CREATE TABLE plain (n int);
    CREATE TYPE mood AS ENUM ('fine');
    CREATE SEQUENCE numbers;
    CREATE SCHEMA other;
    INSERT INTO parent VALUES (1), (2), (3);
    INSERT INTO child VALUES (3);
"""

# Rows, a command tag or a SQLSTATE.
Outcome = list[tuple] | str | None


class Client:
    def __init__(
        self, connection: psycopg.Connection, pool: ThreadPoolExecutor
    ) -> None:
        self.connection, self.pool = connection, pool

    def run(self, statement: str) -> Outcome:
        try:
            cursor = self.connection.execute(statement)
        except psycopg.Error as error:
            return error.sqlstate
        return cursor.fetchall() if cursor.description else cursor.statusmessage

    def begin(self, statement: str) -> None:
        self.connection.execute(f"BEGIN; {statement}")

    def wait_for(self, holder: "Client", statement: str) -> Future[Outcome]:
        """Starts a statement, and returns once it waits for a lock."""
        waits = f"SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = {self.connection.info.backend_pid}"
        future = self.pool.submit(self.run, statement)
        while holder.run(waits) != [(1,)]:
            assert not future.done(), f"did not wait: {future.result()}"
            time.sleep(0.002)
        return future


@pytest.fixture
def clients(either: Database) -> Iterator[list[Client]]:
    with ExitStack() as stack, ThreadPoolExecutor(3) as pool:
        connections = [either.connect(options="-c lock_timeout=60s") for _ in range(3)]
        for connection in connections:
            stack.callback(connection.close)
        connections[0].execute(TABLES)
        yield [Client(connection, pool) for connection in connections]


def on_all(clients: list[Client], work: Callable[[Client], None]) -> None:
    list(clients[0].pool.map(work, clients))


INCREMENT = "UPDATE parent SET n = n + 1 WHERE id = 1 RETURNING n"
DELETE = "DELETE FROM parent WHERE id = 1"
INSERT = "INSERT INTO parent VALUES (4)"
UPSERT = "INSERT INTO parent VALUES ({}) ON CONFLICT (id) DO UPDATE SET n = parent.n + 1 RETURNING n"
INSERTED = "INSERT 0 1"

# The first statement, a second that must wait for it, and its outcome after a commit and after a rollback.
CONFLICTS = [
    (INCREMENT, INCREMENT, [(2,)], [(1,)]),
    (INCREMENT, f"{DELETE} AND n = 0", "DELETE 0", "DELETE 1"),
    (INCREMENT, "SELECT n FROM parent WHERE id = 1 FOR SHARE", [(1,)], [(0,)]),
    (INCREMENT, UPSERT.format(1), [(2,)], [(1,)]),
    (DELETE, INCREMENT, [], [(1,)]),
    (DELETE, UPSERT.format(1), [(0,)], [(1,)]),
    (DELETE, "INSERT INTO parent VALUES (1)", INSERTED, "23505"),
    (
        DELETE,
        "INSERT INTO parent VALUES (1) ON CONFLICT (id) DO NOTHING",
        INSERTED,
        "INSERT 0 0",
    ),
    (INSERT, INSERT, "23505", INSERTED),
    (INSERT, "UPDATE parent SET id = 4 WHERE id = 1", "23505", "UPDATE 1"),
    (INSERT, f"{INSERT} ON CONFLICT (id) DO NOTHING", "INSERT 0 0", INSERTED),
    (INSERT, UPSERT.format(4), [(1,)], [(0,)]),
    (
        "INSERT INTO parent VALUES (4, 0, 1)",
        "INSERT INTO parent VALUES (5, 0, 1)",
        "23505",
        INSERTED,
    ),
    (DELETE, "INSERT INTO child VALUES (1)", "23503", INSERTED),
    ("INSERT INTO child VALUES (1)", DELETE, "23503", "DELETE 1"),
    (
        "INSERT INTO child VALUES (1)",
        "UPDATE parent SET id = 4 WHERE id = 1",
        "23503",
        "UPDATE 1",
    ),
    ("DELETE FROM child", "DELETE FROM parent WHERE id = 3", "DELETE 1", "23503"),
    (
        "INSERT INTO plain VALUES (1), (1)",
        "CREATE UNIQUE INDEX ON plain (n)",
        "23505",
        "CREATE INDEX",
    ),
    (
        "INSERT INTO plain VALUES (NULL)",
        "ALTER TABLE plain ALTER n SET NOT NULL",
        "23502",
        "ALTER TABLE",
    ),
    (
        "CREATE UNIQUE INDEX ON plain (n)",
        "INSERT INTO plain VALUES (1), (1)",
        "23505",
        "INSERT 0 2",
    ),
    ("ALTER TABLE parent ALTER n TYPE int USING 10", INCREMENT, [(11,)], [(1,)]),
    (
        "ALTER TABLE parent ALTER id TYPE int USING 6 - id",
        "INSERT INTO child VALUES (5)",
        INSERTED,
        "23503",
    ),
    (
        "INSERT INTO plain VALUES (1); ALTER TABLE plain ADD FOREIGN KEY (n) REFERENCES parent",
        DELETE,
        "23503",
        "DELETE 1",
    ),
    ("TRUNCATE parent CASCADE", INCREMENT, [], [(1,)]),
    ("DROP TABLE plain", "INSERT INTO plain VALUES (1)", "42P01", INSERTED),
    ("DROP TABLE child", "DELETE FROM parent WHERE id = 3", "DELETE 1", "23503"),
    ("DROP TABLE plain", "CREATE VIEW v AS TABLE plain", "42P01", "CREATE VIEW"),
    ("CREATE VIEW v AS TABLE plain", "DROP TABLE plain", "2BP01", "DROP TABLE"),
    ("CREATE TABLE other.t ()", "DROP SCHEMA other", "2BP01", "DROP SCHEMA"),
    (
        "ALTER TABLE plain ADD m int",
        "ALTER TABLE plain ADD m int",
        "42701",
        "ALTER TABLE",
    ),
    (
        "ALTER TABLE plain RENAME TO t",
        "ALTER TABLE plain ADD m int",
        "42P01",
        "ALTER TABLE",
    ),
    (
        "ALTER TYPE mood ADD VALUE 'sad'",
        "ALTER TYPE mood ADD VALUE 'sad'",
        "42710",
        "ALTER TYPE",
    ),
    ("ALTER SEQUENCE numbers RESTART 7", "SELECT nextval('numbers')", [(7,)], [(1,)]),
    ("LOCK parent IN SHARE MODE", INCREMENT, [(1,)], [(1,)]),
]

# The first statement, a second that must not wait for it, and its outcome.
INDEPENDENT = [
    (INCREMENT, "SELECT n FROM parent WHERE id = 1", [(0,)]),
    (INCREMENT, "INSERT INTO child VALUES (1)", INSERTED),
    (
        INCREMENT,
        "SELECT id FROM parent ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED",
        [(2,)],
    ),
    (INCREMENT, "SELECT id FROM parent FOR UPDATE NOWAIT", "55P03"),
    (INCREMENT, "BEGIN; LOCK parent NOWAIT", "55P03"),
    (INSERT, "INSERT INTO child VALUES (4)", "23503"),
    (f"SAVEPOINT s; {INSERT}; ROLLBACK TO s", INSERT, INSERTED),
    ("INSERT INTO child VALUES (1)", INCREMENT, [(1,)]),
    ("INSERT INTO child VALUES (1)", UPSERT.format(1), [(1,)]),
    ("INSERT INTO child VALUES (1)", "INSERT INTO child VALUES (1)", INSERTED),
    ("INSERT INTO child VALUES (1)", "INSERT INTO parent VALUES (1)", "23505"),
    ("INSERT INTO parent VALUES (1) ON CONFLICT (id) DO NOTHING", DELETE, "DELETE 1"),
    (
        "INSERT INTO plain VALUES (1)",
        "INSERT INTO plain SELECT generate_series(1, 5000)",
        "INSERT 0 5000",
    ),
    ("CREATE TABLE t (m mood)", "CREATE TABLE u (m mood)", "CREATE TABLE"),
    ("CREATE TABLE t ()", "TABLE t", "42P01"),
    ("CREATE TEMP TABLE t ()", "CREATE TEMP TABLE t ()", "CREATE TABLE"),
]


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
@pytest.mark.parametrize(("first", "second", "committed", "rolled_back"), CONFLICTS)
def test_a_conflicting_statement_waits_for_the_outcome(
    clients, first, second, committed, rolled_back, end
):
    a, b, _ = clients
    a.begin(first)
    waiting = b.wait_for(a, second)
    assert a.run(end) == end
    assert waiting.result() == (committed if end == "COMMIT" else rolled_back)


@pytest.mark.parametrize(("first", "second", "outcome"), INDEPENDENT)
def test_an_independent_statement_does_not_wait(clients, first, second, outcome):
    a, b, _ = clients
    a.begin(first)
    b.run("SET lock_timeout = 0; SET statement_timeout = '60s'")
    assert b.run(second) == outcome
    assert a.run("COMMIT") == "COMMIT"


def test_a_cascade_reaches_a_child_that_was_committed_during_its_wait(clients):
    a, b, _ = clients
    a.begin("INSERT INTO cascading VALUES (1), (2)")
    waiting = b.wait_for(a, DELETE)
    a.run("COMMIT")
    assert waiting.result() == "DELETE 1"
    assert a.run("TABLE cascading") == [(2,)]


def test_a_deadlock_fails_exactly_one_transaction(clients):
    a, b, _ = clients
    a.begin(DELETE)
    b.begin("DELETE FROM parent WHERE id = 2")
    waiting = b.wait_for(a, DELETE)
    assert {a.run("DELETE FROM parent WHERE id = 2"), waiting.result()} == {
        "40P01",
        "DELETE 1",
    }


def test_a_client_that_disappears_releases_its_locks(clients):
    a, b, _ = clients
    a.begin(INCREMENT)
    waiting = b.wait_for(a, INCREMENT)
    a.connection.close()
    assert waiting.result() == [(1,)]


def test_only_one_transaction_gets_a_name(clients):
    a, b, _ = clients
    a.begin("CREATE TABLE t AS SELECT 1")
    waiting = b.wait_for(a, "CREATE TABLE t AS SELECT 2")
    a.run("COMMIT")
    # PostgreSQL reports the violation of an index of its catalog.
    assert waiting.result() in ("42P07", "23505")
    assert b.run("TABLE t") == [(1,)]


def test_interleaved_ddl_loses_no_change(clients):
    a, b, c = clients
    a.begin("CREATE TABLE t AS SELECT 1")
    b.run("CREATE TABLE u AS SELECT 2")
    assert a.run("SELECT * FROM t, u") == [(1, 2)]
    a.run("COMMIT")
    assert c.run("SELECT * FROM t, u") == [(1, 2)]


def test_temporary_tables_last_as_long_as_their_session(clients):
    a, b, _ = clients
    a.run("CREATE TEMP TABLE t AS SELECT 1; SELECT pg_advisory_unlock_all()")
    b.run("CREATE TEMP TABLE t AS SELECT 2")
    assert (a.run("TABLE t"), b.run("TABLE t")) == ([(1,)], [(2,)])
    a.connection.close()
    deadline = time.monotonic() + 60
    while b.run("SELECT count(*) FROM pg_class WHERE relname = 't'") != [(1,)]:
        assert time.monotonic() < deadline
        time.sleep(0.002)


def test_no_update_is_lost_while_the_table_is_rewritten_and_indexed(clients):
    def work(client: Client) -> None:
        for turn in range(50):
            client.connection.execute(INCREMENT)
            client.connection.execute(UPSERT.format(10 + turn))
            if turn % 20 == 0:
                client.connection.execute(
                    "ALTER TABLE parent ALTER n TYPE int USING n + 0; CREATE INDEX ON parent (n)"
                )

    on_all(clients, work)
    assert clients[0].run(
        "SELECT n, count(*) FROM parent WHERE n > 0 GROUP BY n ORDER BY n"
    ) == [(2, 50), (150, 1)]


def test_workers_that_skip_locked_rows_take_each_job_once(clients):
    clients[0].run("INSERT INTO plain SELECT generate_series(1, 100)")
    take, taken = (
        "DELETE FROM plain WHERE n = (SELECT n FROM plain LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING n",
        [],
    )

    def work(client: Client) -> None:
        while row := client.connection.execute(take).fetchone():
            taken.extend(row)

    on_all(clients, work)
    assert sorted(taken) == list(range(1, 101))


def begin_snapshot(client: Client) -> None:
    client.begin("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; TABLE parent")


@pytest.mark.parametrize(
    ("change", "outcome"),
    [
        ("UPDATE cascading SET parent = 1", "40001"),
        ("INSERT INTO cascading VALUES (1)", "40001"),
        ("INSERT INTO cascading VALUES (2)", "DELETE 1"),
        ("INSERT INTO child VALUES (1)", "23503"),
    ],
)
def test_a_cascade_changes_only_rows_that_its_snapshot_shows(clients, change, outcome):
    first, second, _ = clients
    first.connection.execute("INSERT INTO cascading VALUES (1)")
    begin_snapshot(first)
    second.connection.execute(change)
    assert first.run("DELETE FROM parent WHERE id = 1") == outcome


def test_nextval_follows_each_change_of_its_sequence(clients):
    first, second, _ = clients
    begin_snapshot(first)
    take = "SELECT nextval('numbers'), nextval('numbers')"
    first.run("SAVEPOINT s")
    assert first.run(take) == [(1, 2)]
    first.run("ALTER SEQUENCE numbers RESTART 50")
    assert first.run(take) == [(50, 51)]
    first.run("ROLLBACK TO s")
    assert first.run(take) == [(3, 4)]
    first.run("COMMIT")
    second.begin("ALTER SEQUENCE numbers RESTART 100")
    waiting = first.wait_for(second, take)
    second.run("COMMIT")
    assert waiting.result() == [(100, 101)]


def test_a_statement_that_runs_again_takes_a_session_lock_once(clients):
    a, b, _ = clients
    a.begin(INCREMENT)
    waiting = b.wait_for(a, "SELECT pg_try_advisory_lock(id) FROM (SELECT id FROM parent ORDER BY id DESC FOR UPDATE) s")
    a.run("COMMIT")
    assert waiting.result() == [(True,)] * 3
    assert b.run("SELECT pg_advisory_unlock(3), pg_advisory_unlock(3)") == [(True, False)]


def test_a_reader_that_waits_for_a_table_lock_sees_the_changes_of_its_holder(clients):
    a, b, _ = clients
    a.begin("LOCK parent")
    waiting = b.wait_for(a, "SELECT n FROM parent WHERE id = 1")
    a.run(f"{INCREMENT}; COMMIT")
    assert waiting.result() == [(1,)]


@pytest.mark.parametrize(
    ("change", "statement", "outcome"),
    [
        ("CREATE INDEX ON parent (n)", INSERT, INSERTED),
        (DELETE, "INSERT INTO child VALUES (1)", "40001"),
        (INSERT, "INSERT INTO child VALUES (4)", "23503"),
        (INCREMENT, "INSERT INTO child VALUES (1)", INSERTED),
    ],
)
def test_a_repeatable_snapshot_meets_a_later_change(clients, change, statement, outcome):
    first, second, _ = clients
    begin_snapshot(first)
    second.connection.execute(change)
    assert first.run(statement) == outcome


@pytest.mark.parametrize(("check", "outcome"), [("SELECT FROM parent WHERE id = 4", "40001"), ("SELECT 1", "23505")])
def test_a_serializable_duplicate_asks_for_a_retry_if_the_key_was_checked(clients, check, outcome):
    for client in clients[:2]:
        client.begin(f"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; {check}")
    clients[0].connection.execute(f"{INSERT}; COMMIT")
    assert clients[1].run(INSERT) == outcome


def test_a_new_child_passes_a_deletion_that_waits(clients):
    a, b, c = clients
    a.begin("INSERT INTO child VALUES (1)")
    waiting = b.wait_for(a, DELETE)
    assert c.run("INSERT INTO child VALUES (1)") == INSERTED
    a.run("ROLLBACK")
    assert waiting.result() == "23503"


def test_a_shared_row_lock_passes_an_exclusive_one_that_waits(clients):
    a, b, c = clients
    a.begin("SELECT FROM parent WHERE id = 1 FOR SHARE")
    waiting = b.wait_for(a, INCREMENT)
    assert c.run("SELECT id FROM parent WHERE id = 1 FOR SHARE") == [(1,)]
    a.run("ROLLBACK")
    assert waiting.result() == [(1,)]


FREE_ROWS = "SELECT id FROM parent ORDER BY id FOR UPDATE SKIP LOCKED"


def test_a_cursor_locks_only_the_rows_that_it_has_fetched(clients):
    a, b, _ = clients
    a.begin(f"DECLARE jobs CURSOR FOR {FREE_ROWS}")
    assert b.run(FREE_ROWS) == [(1,), (2,), (3,)]
    assert a.run("FETCH 1 FROM jobs") == [(1,)]
    b.begin("SELECT FROM parent WHERE id = 2 FOR UPDATE NOWAIT")
    assert a.run("FETCH ALL FROM jobs") == [(3,)]


@pytest.mark.parametrize(
    ("query", "rest"),
    [
        ("parent WHERE n < 5 ORDER BY id", [(2, 1), (5, 0), (6, 0)]),
        ("parent WHERE n < 5 ORDER BY id LIMIT 3", [(2, 1), (5, 0)]),
        ("parent, cascading WHERE n < 5 AND id < 5 ORDER BY id", [(1, 0), (2, 1), (2, 1)]),
        ("parent, cascading WHERE n < 5 ORDER BY id OFFSET 1 LIMIT 4", [(2, 1), (2, 1), (5, 0)]),
    ],
)
def test_a_cursor_continues_after_others_have_changed_its_next_rows(clients, query, rest):
    a, b, _ = clients
    a.run("INSERT INTO parent VALUES (5), (6); INSERT INTO cascading VALUES (1), (1)")
    a.begin(f"DECLARE jobs CURSOR FOR SELECT id, n FROM {query} FOR UPDATE")
    assert a.run("FETCH 1 FROM jobs") == [(1, 0)]
    assert a.run(INSERT) == INSERTED
    assert b.run("UPDATE parent SET n = (id - 1) ^ 3 WHERE id IN (2, 3)") == "UPDATE 2"
    assert a.run("FETCH ALL FROM jobs") == rest


def test_a_cursor_loses_no_row_that_it_joins_with_unlocked_ones(clients):
    a, b, _ = clients
    a.run("INSERT INTO plain VALUES (1), (2)")
    a.begin("DECLARE jobs CURSOR FOR SELECT plain.n, id FROM parent, plain WHERE id < 3 ORDER BY 1, 2 FOR SHARE OF parent")
    assert a.run("FETCH 1 FROM jobs") == [(1, 1)]
    b.run("DELETE FROM plain WHERE n = 1")
    b.run("SET lock_timeout = 50; UPDATE parent SET n = 1 WHERE id = 2")
    assert a.run("FETCH ALL FROM jobs") == [(1, 2), (2, 1), (2, 2)]


@pytest.mark.parametrize("change", ["REINDEX TABLE parent", "ALTER TABLE parent ADD r float DEFAULT random()"])
def test_a_cursor_never_continues_on_a_table_that_its_transaction_has_rebuilt(clients, change):
    a, b, _ = clients
    a.begin("DECLARE jobs CURSOR FOR SELECT id FROM parent ORDER BY id FOR UPDATE; FETCH 1 FROM jobs")
    b.run("UPDATE parent SET n = 1 WHERE id = 2")
    assert "55006" in (a.run(change), a.run("FETCH ALL FROM jobs"))


def test_a_deferrable_reader_waits_for_a_writer_that_may_come_before_it(clients):
    writer, other, reader = clients
    serializable = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"
    writer.begin(f"{serializable}; SELECT * FROM parent")
    other.begin(f"{serializable}; {INCREMENT}; COMMIT")
    reader.begin(f"{serializable}, READ ONLY, DEFERRABLE")
    waiting = reader.pool.submit(reader.run, "SELECT n FROM parent ORDER BY id")
    state = f"SELECT state FROM pg_stat_activity WHERE pid = {reader.connection.info.backend_pid}"
    wait_until(lambda: waiting.done() or other.run(state) == [("active",)], "the reader has begun")
    assert writer.run("UPDATE parent SET n = 7 WHERE id = 2") == "UPDATE 1"
    assert writer.run("COMMIT") == "COMMIT"
    assert waiting.result() == [(1,), (7,), (0,)]


def test_a_reader_that_waits_for_a_table_shows_its_statement(clients):
    a, b, c = clients
    a.begin("LOCK parent")
    waiting = b.wait_for(a, "SELECT count(*) FROM parent")
    shown = c.run(f"SELECT state, query FROM pg_stat_activity WHERE pid = {b.connection.info.backend_pid}")
    a.run("COMMIT")
    assert (shown, waiting.result()) == ([("active", "SELECT count(*) FROM parent")], [(3,)])
