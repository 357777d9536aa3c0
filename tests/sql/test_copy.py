"""COPY in chunks, and loads that exceed the limit of an ordinary transaction. `cases/copy.sql` covers the options."""

import psycopg
import pytest

pytestmark = pytest.mark.short

ROWS = [(1, 'a "b", \\ c\r\n\td'), (2, None), (3, ""), (4, "\\."), (5, "é😀")]


def load(connection: psycopg.Connection, options: str, data: bytes) -> list[tuple]:
    """Sends each byte in a message of its own."""
    connection.execute("DROP TABLE IF EXISTS t; CREATE TABLE t (id int, a text)")
    with connection.cursor().copy(f"COPY t FROM STDIN {options}") as copy:
        for byte in data:
            copy.write(bytes([byte]))
    return connection.execute("TABLE t ORDER BY id").fetchall()


@pytest.mark.parametrize("options", ["", "CSV HEADER", "CSV ESCAPE '\\'", "BINARY"])
def test_output_loads_again_wherever_its_chunks_end(either, options):
    with either.connect() as connection:
        connection.execute("CREATE TABLE source (id int, a text)")
        connection.cursor().executemany("INSERT INTO source VALUES (%s, %s)", ROWS)
        with connection.cursor().copy(f"COPY source TO STDOUT {options}") as copy:
            data = b"".join(copy)
        assert load(connection, options, data) == ROWS


def test_line_ends_must_be_consistent(either):
    with either.connect() as connection:
        for data in [
            b"1,a\r\n2,b\r\n",
            b"1,a\r2,b\r",
            b"1,a\n2,b",
            b"1,a\n2,b\n\\.\nignored",
        ]:
            assert load(connection, "CSV", data) == [(1, "a"), (2, "b")]
        with pytest.raises(psycopg.errors.BadCopyFileFormat):
            load(connection, "CSV", b"1,a\n2,b\r\n")


def test_an_empty_table_takes_a_large_load(either):
    with either.connect() as connection:
        connection.execute("CREATE TABLE t (id serial PRIMARY KEY, a text)")
        with connection.cursor().copy("COPY t (a) FROM STDIN") as copy:
            copy.write(
                "".join(f"{number % 19_999:01000}\n" for number in range(20_000))
            )
        with pytest.raises(psycopg.errors.UniqueViolation):
            connection.execute("CREATE UNIQUE INDEX ON t (a)")
        connection.execute(
            "CREATE TABLE u AS TABLE t; TRUNCATE t; INSERT INTO t TABLE u"
        )
        connection.execute("ALTER TABLE t ALTER id TYPE numeric")
        assert connection.execute("SELECT count(a) FROM t WHERE id > 0").fetchone() == (
            20_000,
        )
