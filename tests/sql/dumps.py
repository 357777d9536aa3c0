"""A sample with every kind of object, and the means to copy and to compare whole databases."""

import re
import tempfile
from pathlib import Path

from databases import Database
from differences import outcome

HERE = Path(__file__).parent
LOAD_SAMPLE = ("psql", "-Xv", "ON_ERROR_STOP=1", "-f", f"{HERE}/catalog_schema.sql", "-f", f"{HERE}/dump_additions.sql")


def execute(database: Database, text: str) -> None:
    with database.connect() as connection:
        connection.execute(text)


def transfer(source: Database, target: Database, *options: str) -> None:
    with tempfile.NamedTemporaryFile() as file:
        source.run("pg_dump", "--no-sync", "-f", file.name, *options)
        if "-Fc" in options:
            target.run("pg_restore", "--single-transaction", file.name, "-d")
        else:
            target.run("psql", "-X", "-v", "ON_ERROR_STOP=1", "-f", file.name)


def schema(database: Database) -> list[str]:
    lines = database.run("pg_dump", "--schema-only").split("\n")
    return [line for line in lines if line and not re.match(r"--|\\(un)?restrict", line)]


def contents(database: Database) -> dict[str, list]:
    """The rows of each table, view and sequence, with hidden columns."""
    query = """SELECT format('SELECT %s FROM %s', string_agg(quote_ident(attname), ', ' ORDER BY attnum), oid::regclass)
        FROM pg_class LEFT JOIN pg_attribute ON attrelid = oid AND attnum > 0 AND NOT attisdropped AND attname <> 'log_cnt'
        WHERE oid >= 16384 AND relkind IN ('r', 'v', 'm', 'S') AND relispopulated GROUP BY oid"""
    with database.connect() as connection:
        return {text: sorted(outcome(connection, text)[0]["rows"], key=repr) for (text,) in connection.execute(query)}
