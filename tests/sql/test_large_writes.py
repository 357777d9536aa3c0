"""Statements whose rows are stored before the commit, or that copy a table to new storage."""

import pytest
from psycopg import errors

pytestmark = pytest.mark.short

CREATE = "CREATE TABLE t (id int PRIMARY KEY, a text)"
FIRST_ROW = "INSERT INTO t VALUES (0, 'first')"
# From the rows, and from the index.
COUNTS = "SELECT count(a), count((SELECT a FROM t u WHERE u.id = t.id)) FROM t"


def rows(count: int) -> str:
    """A query for rows of 10 kB."""
    return f"SELECT n, repeat('x', 10000) FROM generate_series(1, {count}) n"


@pytest.mark.parametrize("setup", ["", FIRST_ROW])
def test_an_upsert_into_a_new_table_finds_a_repeated_key(either, setup):
    with either.connect() as connection:
        connection.execute(f"BEGIN; {CREATE}; {setup}")
        source = f"SELECT 0, 'a' UNION ALL {rows(600)} UNION ALL SELECT 0, 'b'"
        with pytest.raises(errors.CardinalityViolation):
            connection.execute(f"INSERT INTO t {source} ON CONFLICT (id) DO UPDATE SET a = excluded.a")


@pytest.mark.parametrize("count", [600, 1400])
@pytest.mark.parametrize("condition", ["true", "id = 0"])
def test_a_load_reads_the_earlier_rows_of_its_new_table(either, count, condition):
    with either.connect() as connection:
        connection.execute(f"BEGIN; {CREATE}; {FIRST_ROW}")
        connection.execute(f"INSERT INTO t {rows(count)} UNION ALL SELECT -1, a FROM t WHERE {condition}; COMMIT")
        assert connection.execute(COUNTS).fetchone() == (count + 2, count + 2)


def test_a_cursor_does_not_see_a_later_load(either):
    with either.connect() as connection:
        connection.execute(f"BEGIN; {CREATE}; {FIRST_ROW}; DECLARE c CURSOR FOR TABLE t; INSERT INTO t {rows(1400)}")
        assert connection.execute("FETCH ALL c").fetchall() == [(0, "first")]


def test_a_new_table_takes_a_large_update(either):
    with either.connect() as connection:
        connection.execute(f"BEGIN; {CREATE}; INSERT INTO t {rows(1400)}; UPDATE t SET a = a || 'y'; COMMIT")
        assert connection.execute("SELECT count(*) FROM t WHERE a LIKE '%xy'").fetchone() == (1400,)


def test_a_table_with_rows_takes_a_large_load(either):
    with either.connect() as connection:
        connection.execute(f"{CREATE}; {FIRST_ROW}; ALTER TABLE t ADD up int DEFAULT 0 REFERENCES t")
        with pytest.raises(errors.UniqueViolation):
            connection.execute(f"INSERT INTO t {rows(1400)} UNION ALL SELECT 0, 'again'")
        assert connection.execute(COUNTS).fetchone() == (1, 1)
        with connection.cursor().copy("COPY t FROM STDIN") as copy:
            for number in range(1, 1401):
                copy.write_row((number, "x" * 10_000, 1400 - number))
        assert connection.execute(COUNTS).fetchone() == (1401, 1401)
        with connection.transaction():
            for last in range(100, 1500, 100):
                connection.execute("INSERT INTO t SELECT -id, a FROM t WHERE id BETWEEN %s AND %s", (last - 99, last))
        assert connection.execute(COUNTS).fetchone() == (2801, 2801)


def test_a_large_load_does_not_wait_for_a_concurrent_writer(either):
    with either.connect() as loader, either.connect() as other:
        loader.execute(CREATE)
        other.execute(f"BEGIN; {FIRST_ROW}")
        loader.execute(f"SET lock_timeout = '5s'; INSERT INTO t {rows(1400)}")
        other.execute("COMMIT")
        assert other.execute(COUNTS).fetchone() == (1401, 1401)


def test_a_large_load_into_an_empty_table_does_not_block_other_writers(either):
    with either.connect() as loader, either.connect() as other:
        loader.execute(CREATE)
        loader.execute(f"BEGIN; INSERT INTO t {rows(1400)}")
        other.execute(f"SET lock_timeout = '5s'; {FIRST_ROW}")
        loader.execute("COMMIT")
        assert other.execute(COUNTS).fetchone() == (1401, 1401)


@pytest.mark.parametrize("statement", ["CREATE INDEX ON t (a)", "ALTER TABLE t ALTER a TYPE int USING 1"])
def test_rows_that_are_newer_than_the_snapshot_are_not_copied(database, statement):
    begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t"
    with database.connect() as connection, database.connect() as other:
        other.execute(CREATE)
        connection.execute(begin)
        other.execute(FIRST_ROW)
        with pytest.raises(errors.SerializationFailure):
            connection.execute(statement)
        connection.execute("ROLLBACK")
        connection.execute(f"{begin}; {statement}; COMMIT")


def test_a_load_into_an_emptied_table_keeps_its_snapshot(either):
    with either.connect() as connection, either.connect() as other:
        other.execute(f"{CREATE}; {FIRST_ROW}")
        connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t")
        other.execute("DELETE FROM t")
        connection.execute(f"INSERT INTO t {rows(50)}")
        assert connection.execute(COUNTS).fetchone() == (51, 51)


def test_an_index_build_finds_duplicates_in_different_batches(database):
    with database.connect() as connection:
        connection.execute("CREATE TABLE t AS SELECT n % 34000 AS n FROM generate_series(0, 34000) n")
        with pytest.raises(errors.UniqueViolation):
            connection.execute(f"CREATE UNIQUE INDEX ON t ((n::text || '{'x' * 2000}'))")
