"""The SQL database of the stored fixtures: each type and kind of object, and the statements that read and change them."""

from typing import Any

import psycopg
import pytest
from harness import wait_until

# Two values of each type that an index can have. Each type gets a column with a unique index.
VALUES = {
    "boolean": ("t", "f"),
    "smallint": ("-32768", "7"),
    "integer": ("2147483647", "-1"),
    "bigint": ("-9223372036854775807", "0"),
    "real": ("NaN", "-1.5"),
    "double precision": ("1e300", "-Infinity"),
    "numeric": ("12345678901234567890.1230", "-0.001"),
    "text": ("größe", "Zebra"),
    "varchar(8)": ("", "a b"),
    "char(4)": ("ab", "AB"),
    "bytea": (r"\x00ff", r"\x00"),
    "uuid": ("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "00000000-0000-0000-0000-000000000001"),
    "inet": ("2001:db8::1", "192.0.2.1/24"),
    "cidr": ("192.0.2.0/24", "2001:db8::/32"),
    "date": ("infinity", "0044-03-15 BC"),
    "time": ("23:59:59.999999", "00:00"),
    "timetz": ("12:00+02", "12:00-05:30"),
    "timestamp": ("2026-01-02 03:04:05.678", "-infinity"),
    "timestamptz": ("2026-07-01 12:00+02", "1969-12-31 23:59:59Z"),
    "interval": ("1 year 2 days 3 seconds", "-1 hour"),
    "jsonb": ('{"a": [1, null, "x"]}', "2.50"),
    "mood": ("glad", "calm"),
    "integer[]": ("{1,NULL,3}", "{}"),
    "text[]": ('{"a b",c}', "{ä}"),
}
SCHEMA = (
    "CREATE TYPE mood AS ENUM ('sad', 'glad')",
    "ALTER TYPE mood ADD VALUE 'calm' BEFORE 'glad'",
    f"CREATE TABLE types (batch int, {', '.join(f'c{n} {name} UNIQUE' for n, name in enumerate(VALUES))})",
    "CREATE SCHEMA sales",
    "CREATE TABLE customers (id serial PRIMARY KEY, dropped int, email text NOT NULL, notes json DEFAULT '{\"a\":  1}')",
    "CREATE UNIQUE INDEX ON customers (lower(email))",
    """CREATE TABLE sales.orders (
        id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        customer int REFERENCES customers ON DELETE CASCADE DEFERRABLE,
        price numeric(8, 2) CHECK (price > 0),
        doubled numeric GENERATED ALWAYS AS (price * 2) STORED)""",
    "CREATE INDEX ON sales.orders (customer, price DESC) WHERE price > 1",
    "CREATE VIEW totals AS SELECT email, sum(doubled) FROM customers c JOIN sales.orders ON customer = c.id GROUP BY 1",
    "COMMENT ON TABLE customers IS 'who buys'",
    "CREATE USER clerk PASSWORD 'example'",
    "GRANT SELECT ON totals TO clerk",
    "ALTER DATABASE shop SET TimeZone = 'Europe/Berlin'",
)
# The rows of the first batch keep the columns from before this.
MIGRATION = "ALTER TABLE customers DROP COLUMN dropped, ADD COLUMN mood mood NOT NULL DEFAULT 'calm'"
LOCALITIES = (
    'ALTER DATABASE shop SET PRIMARY REGION "us-east"',
    "ALTER TABLE customers SET LOCALITY REGIONAL BY ROW",
    'ALTER TABLE sales.orders SET LOCALITY REGIONAL BY TABLE IN "eu-west"',
    "ALTER TABLE types SET LOCALITY GLOBAL",
)
READS = (
    "SELECT * FROM types ORDER BY batch",
    "SELECT * FROM customers ORDER BY email",
    "SELECT * FROM sales.orders ORDER BY price",
    "SELECT * FROM totals ORDER BY email",
    "SELECT price FROM sales.orders WHERE customer = 1 AND price > 1",
    "SELECT indexdef FROM pg_indexes WHERE tablename IN ('customers', 'orders') ORDER BY 1",
    "SELECT obj_description('customers'::regclass), enum_range(NULL::mood), current_setting('TimeZone')",
    *(f"SELECT batch FROM types ORDER BY c{n}" for n in range(len(VALUES))),
)


def connect(port: int, database: str = "shop", user: str = "default") -> psycopg.Connection:
    """Waits until the database has a primary."""

    def attempt() -> psycopg.Connection:
        try:
            return psycopg.connect(f"postgresql://{user}:example@127.0.0.1:{port}/{database}", autocommit=True)
        except psycopg.OperationalError as error:
            raise ConnectionError(error) from error

    return wait_until(attempt, f"{user} connects to {database}")


def execute(port: int, *statements: str, database: str = "shop") -> None:
    with connect(port, database) as connection:
        for statement in statements:
            connection.execute(statement)


def create(port: int) -> None:
    execute(port, "CREATE DATABASE shop", database="postgres")
    execute(port, *SCHEMA)


def write(port: int, batch: int) -> None:
    """Writes batch 1 or 2."""
    values = ", ".join(f"'{pair[batch - 1]}'" for pair in VALUES.values())
    execute(port, f"INSERT INTO types VALUES ({batch}, {values})", new_order(f"User{batch}@example.org", batch + 0.5))


def new_order(email: str, price: float) -> str:
    customer = f"INSERT INTO customers (email) VALUES ('{email}') RETURNING id"
    return f"WITH new AS ({customer}) INSERT INTO sales.orders (customer, price) SELECT id, {price} FROM new"


def contents(port: int) -> dict[str, Any]:
    """The rows of each read, as text."""
    with connect(port) as connection:
        return {read: [row for (row,) in connection.execute(f"SELECT r::text FROM ({read}) r")] for read in READS}


def assert_usable(port: int, expected: dict[str, Any]) -> None:
    """Checks all rows, and that the stored indexes, constraints, sequences and grants still apply."""
    assert contents(port) == expected
    with connect(port) as connection:
        for column, pair in enumerate(VALUES.values()):
            for batch, value in enumerate(pair, 1):
                assert connection.execute(f"SELECT batch FROM types WHERE c{column} = '{value}'").fetchall() == [(batch,)]
        for statement, error in (
            (new_order("USER1@example.org", 1), psycopg.errors.UniqueViolation),
            (new_order("free@example.org", 0), psycopg.errors.CheckViolation),
            ("INSERT INTO sales.orders (customer) VALUES (-1)", psycopg.errors.ForeignKeyViolation),
        ):
            with pytest.raises(error):
                connection.execute(statement)
        connection.execute(new_order("new@example.org", 4))
        connection.execute("DELETE FROM customers WHERE id = 1")
        assert connection.execute("SELECT count(*) FROM sales.orders").fetchone() == (2,)
    with connect(port, user="clerk") as clerk:
        assert clerk.execute("SELECT sum FROM totals ORDER BY 1").fetchall() == [(5,), (8,)]
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            clerk.execute("SELECT * FROM customers")
