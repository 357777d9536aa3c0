"""The modes of locks, and the statements that take them, compared with PostgreSQL."""

from itertools import product

import psycopg
import pytest
from databases import Database

pytestmark = pytest.mark.short

TABLES = """
    CREATE TABLE t (id int PRIMARY KEY, n int);
    CREATE TABLE child (t int REFERENCES t);
    CREATE TABLE other (t int);
    ALTER TABLE t ADD CONSTRAINT positive CHECK (n > 0) NOT VALID;
    INSERT INTO t VALUES (1, 1);
"""
TABLE_MODES = [
    f"LOCK t IN {mode} MODE"
    for mode in (
        "ACCESS SHARE",
        "ROW SHARE",
        "ROW EXCLUSIVE",
        "SHARE UPDATE EXCLUSIVE",
        "SHARE",
        "SHARE ROW EXCLUSIVE",
        "EXCLUSIVE",
        "ACCESS EXCLUSIVE",
    )
]
ROW_MODES = [f"SELECT FROM t FOR {mode}" for mode in ("KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE")]
ROW_CHANGES = ["UPDATE t SET n = 2", "UPDATE t SET id = 2", "DELETE FROM t", "INSERT INTO child VALUES (1)"]
OTHERS = [
    "TABLE t",
    "INSERT INTO t VALUES (5, 5)",
    "CREATE INDEX ON t (n)",
    "ALTER TABLE t ADD m int",
    "ALTER TABLE t ALTER n SET DEFAULT 1",
    "ALTER TABLE t VALIDATE CONSTRAINT positive",
    "ALTER TABLE t SET (fillfactor = 50)",
    "ALTER TABLE other ADD FOREIGN KEY (t) REFERENCES t",
    "COMMENT ON TABLE t IS 'text'",
    "CREATE VIEW v AS TABLE t",
    "TRUNCATE t CASCADE",
    "DROP TABLE t CASCADE",
]


def conflicts(database: Database, firsts: list[str], seconds: list[str]) -> str:
    """A line for each pair, which says whether the second statement waits for the first."""
    lines = []
    with database.connect() as holder, database.connect(options="-c lock_timeout=20ms") as other:
        holder.execute(TABLES)
        for first, second in product(firsts, seconds):
            holder.execute(f"BEGIN; {first}")
            other.execute("BEGIN")
            try:
                other.execute(second)
                lines.append(f"{first} | {second} | granted")
            except psycopg.errors.LockNotAvailable:
                lines.append(f"{first} | {second} | waits")
            other.execute("ROLLBACK")
            holder.execute("ROLLBACK")
    return "\n".join(lines)


def test_every_pair_of_table_modes(compare):
    assert compare(lambda it: conflicts(it, TABLE_MODES, TABLE_MODES)).count("waits") == 38


def test_every_pair_of_row_modes(compare):
    assert compare(lambda it: conflicts(it, ROW_MODES, ROW_MODES)).count("waits") == 10


def test_changes_and_foreign_keys_take_the_same_row_modes(compare):
    compare(lambda it: conflicts(it, ROW_MODES + ROW_CHANGES, ROW_MODES + ROW_CHANGES))


def test_statements_take_the_same_table_modes(compare):
    compare(lambda it: conflicts(it, OTHERS + ROW_CHANGES + ROW_MODES[:1], TABLE_MODES))


def test_statements_wait_for_the_same_table_modes(compare):
    compare(lambda it: conflicts(it, TABLE_MODES, OTHERS + ROW_CHANGES + ROW_MODES[:1]))
