"""`pg_catalog` and `information_schema` say what PostgreSQL's do about the same schema.

client_statements.json holds statements that psql and several drivers sent to PostgreSQL 18.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import sqlalchemy
from databases import Database, unique_name
from differences import FIRST_USER_OID, outcome
from psycopg.pq import DiagnosticField, ExecStatus

pytestmark = pytest.mark.short

HERE = Path(__file__).parent
RECORDED = json.loads((HERE / "client_statements.json").read_text())
RECORDED_OIDS = {"16392": "customer", "16405": "orders", "16420": "big"}
RELATIONS = f"(SELECT oid FROM pg_class WHERE oid >= {FIRST_USER_OID} AND relname !~ '^pg_toast')"
NAMESPACES = "('public', 'Other')"
SYSTEM_NAMESPACES = ("pg_catalog", "information_schema", "pg_toast")
SYSTEM_COLUMNS = ("cmax", "cmin", "ctid", "tableoid", "xmax", "xmin")
UNCOMPARED = ("lightcone_", "pg_stat_statements")
# These types of columns in empty catalogs are text in Lightcone: pg_lsn, anyarray, and those of extended statistics.
AS_TEXT = (3220, 2277, 3361, 3402, 5017, 10028)

Pair = tuple[Database, Database]


@pytest.fixture(scope="module")
def servers(lightcone: Database, postgresql: Database) -> Iterator[Pair]:
    """Lightcone and PostgreSQL, with the sample schema and the tables of the recorded clients."""
    name = unique_name()
    with lightcone.temporary(name) as ours, postgresql.temporary(name) as theirs:
        for database in (ours, theirs):
            with database.connect() as connection:
                connection.execute((HERE / "catalog_schema.sql").read_text())
                for _, text in RECORDED:
                    if re.match(r"\s*(CREATE|ALTER) ", text):
                        connection.execute(text)
        yield ours, theirs


def rows(database: Database, text: str) -> list[dict]:
    """The rows in text form, without the oids of users' objects, which differ between servers."""
    with database.connect() as connection:
        for recorded, name in RECORDED_OIDS.items():
            (oid,) = connection.execute(f"SELECT '{name}'::regclass::oid").fetchone()
            text = text.replace(f"'{recorded}'", f"'0{oid}'").replace(
                f"= {recorded}", f"= 0{oid}"
            )
        result, message = outcome(connection, text)
    assert not message, text

    def shown(value: bytes | None, type_oid: int) -> str | None:
        if (
            value
            and type_oid == psycopg.postgres.types["oid"].oid
            and int(value) >= FIRST_USER_OID
        ):
            return "oid"
        return value and re.sub(r"\d+_\d+(?=_\d+_not_null)", "oids", value.decode())

    columns = list(enumerate(zip(result["names"], result["types"], strict=True)))
    return sorted(
        (
            {(i, name): shown(row[i], oid) for i, (name, oid) in columns}
            for row in result["rows"]
        ),
        key=repr,
    )


@pytest.mark.parametrize(
    "command",
    [
        *(
            r"\d",
            r"\dt",
            r"\di",
            r"\ds",
            r"\dv",
            r"\dT",
            r"\dT+",
            r"\dn",
            r"\df",
            r"\df+",
            r"\df initcap",
        ),
        *(
            r"\dd",
            r"\dm",
            r"\dD",
            r"\dp",
            r"\dy",
            r"\dO",
            r"\do",
            r"\da",
            r"\dP",
            r"\det",
            r"\sv big",
            r'\dt "Other".*',
        ),
        *(
            r"\d customer",
            r"\d public.*",
            r"\d+ public.*",
            r'\d+ "Other".*',
            r"\l :DBNAME",
            r"\du default",
        ),
    ],
)
def test_psql_prints_the_same(servers: Pair, command: str) -> None:
    found, expected = (
        server.run("psql", "-XA", "-c", command.replace(":DBNAME", server.name))
        for server in servers
    )
    # Lightcone calls the locale C, although it has the letters of C.UTF-8.
    assert found.split("\n") == expected.replace("|C|C.UTF-8|", "|C|C|").split("\n")


def test_sizes_grow_with_the_rows(either: Database) -> None:
    with either.connect() as connection:
        connection.execute("CREATE TABLE t (a int PRIMARY KEY, b text)")
        connection.execute(
            "INSERT INTO t SELECT a, repeat('x', 250) FROM generate_series(1, 2000) a"
        )
        sizes = "SELECT pg_table_size('t'), pg_indexes_size('t'), pg_total_relation_size('t')"
        table, indexes, total = connection.execute(sizes).fetchone()
    assert 0 < indexes < 500_000 < table < 700_000 and total == table + indexes
    for command in (r"\d+", r"\di+", rf"\l+ {either.name}"):
        assert " kB" in either.run("psql", "-X", "-c", command)


def description(connection: psycopg.Connection, text: str) -> object:
    result = connection.pgconn.prepare(b"", text.encode())
    if result.status == ExecStatus.FATAL_ERROR:
        return result.error_field(DiagnosticField.SQLSTATE)
    result = connection.pgconn.describe_prepared(b"")
    parameters = [
        min(result.param_type(i), FIRST_USER_OID) for i in range(result.nparams)
    ]
    return parameters, [
        (result.fname(i), min(result.ftype(i), FIRST_USER_OID))
        for i in range(result.nfields)
    ]


def test_recorded_statements_have_the_same_parameters_and_columns(
    servers: Pair,
) -> None:
    with servers[0].connect() as ours, servers[1].connect() as theirs:
        found, expected = (
            {text: description(it, text) for _, text in RECORDED}
            for it in (ours, theirs)
        )
    assert sum(isinstance(it, tuple) for it in expected.values()) > 0.9 * len(expected)
    assert found == expected


def test_recorded_catalog_queries_return_the_same_rows(servers: Pair) -> None:
    # The servers have different databases, users, extensions and index methods. The next test supplies parameters.
    left_out = r"\$1|pg_database|pg_auth_members|pg_extension|pg_opclass"
    queries = [
        text
        for client, text in RECORDED
        if client != "psql18" and re.search(r"FROM\s+pg_", text)
    ]
    queries = [text for text in queries if not re.search(left_out, text)]
    assert len(queries) > 30
    for text in queries:
        found, expected = rows(servers[0], text), rows(servers[1], text)
        # Lightcone has only some of the system relations, and no system columns.
        absent = [
            row
            for row in expected
            if row not in found and row.get((0, b"Schema")) in SYSTEM_NAMESPACES
        ]
        absent += [
            row for row in expected if row.get((0, b"column_name")) in SYSTEM_COLUMNS
        ]
        assert found == [row for row in expected if row not in absent], text


@pytest.mark.parametrize("schema", [None, "Other"])
def test_sqlalchemy_reflects_the_same(servers: Pair, schema: str | None) -> None:
    def reflect(database: Database) -> Iterator[str]:
        engine = sqlalchemy.create_engine(
            "postgresql+psycopg://",
            creator=database.connect,
            poolclass=sqlalchemy.NullPool,
        )
        inspector = sqlalchemy.inspect(engine)
        yield repr(
            (inspector.get_enums(schema), sorted(inspector.get_sequence_names(schema)))
        )
        for part in (
            "columns",
            "pk_constraint",
            "foreign_keys",
            "indexes",
            "unique_constraints",
            "check_constraints",
            "table_comment",
            "table_options",
        ):
            yield from sorted(
                map(repr, getattr(inspector, f"get_multi_{part}")(schema).items())
            )

    assert list(reflect(servers[0])) == list(reflect(servers[1]))


def test_each_system_relation_has_the_same_columns_and_can_be_read(
    servers: Pair,
) -> None:
    with servers[0].connect() as ours, servers[1].connect() as theirs:
        names = ours.execute(
            f"SELECT oid::regclass FROM pg_class WHERE oid < {FIRST_USER_OID}"
        ).fetchall()
        assert len(names) > 60
        for (name,) in names:
            if not name.startswith(UNCOMPARED):
                found, expected = (description(it, f"TABLE {name}")[1] for it in (ours, theirs))
                assert len(found) == len(expected), name
                for column, other in zip(found, expected, strict=True):
                    assert column == other or other[1] in AS_TEXT and column == (other[0], 25), name
            for is_binary in (False, True):
                ours.execute(f"TABLE {name}", binary=is_binary).fetchall()


@pytest.mark.parametrize(
    "query",
    [
        *(
            f"SELECT * FROM pg_{view} WHERE schemaname IN {NAMESPACES}"
            for view in ("tables", "views", "indexes", "sequences")
        ),
        *(
            f"SELECT * FROM information_schema.{view} WHERE table_schema IN {NAMESPACES}"
            for view in (
                "tables",
                "views",
                "columns",
                "table_constraints",
                "key_column_usage",
                "constraint_column_usage",
            )
        ),
        *(
            f"SELECT * FROM information_schema.{view}_constraints WHERE constraint_schema IN {NAMESPACES}"
            for view in ("check", "referential")
        ),
        f"SELECT * FROM information_schema.schemata WHERE schema_name IN {NAMESPACES}",
        "TABLE information_schema.sequences",
        "TABLE pg_enum",
        "TABLE pg_sequence",
        f"SELECT * FROM pg_description WHERE objoid >= {FIRST_USER_OID}",
        f"""SELECT relname, relam, relnatts, relchecks, relhastriggers, reloptions
            FROM pg_class WHERE oid IN {RELATIONS}""",
        # Lightcone does not keep the type of a dropped column.
        f"""SELECT attname, attnum, atttypid, CASE WHEN NOT attisdropped THEN (atttypmod, attlen) END
            FROM pg_attribute WHERE attnum > 0 AND attrelid IN {RELATIONS}""",
        f"""SELECT indkey, indclass, indoption, pg_get_expr(indexprs, indrelid)
            FROM pg_index WHERE indrelid IN {RELATIONS}""",
        f"""SELECT conkey, confkey, confdeltype, pg_get_constraintdef(oid)
            FROM pg_constraint WHERE conrelid IN {RELATIONS}""",
    ],
)
def test_catalog_rows_are_the_same(servers: Pair, query: str) -> None:
    assert rows(servers[0], query) == rows(servers[1], query) != []


def test_types_are_described_the_same(servers: Pair) -> None:
    query = """SELECT oid, typname, typlen, typbyval, typtype, typcategory, typelem, typarray, typalign, typstorage,
        typcollation, format_type(oid, NULL), format_type(oid, -1) FROM pg_type"""
    # A type that has only a name has no input function.
    for text in (query, "SELECT oid, typinput FROM pg_type WHERE typtype <> 'p' AND typinput::oid <> 0"):
        found, expected = (rows(server, text) for server in servers)
        assert len(found) > 60 and [row for row in found if row not in expected] == []


@pytest.mark.parametrize(
    "key",
    [
        *(
            "pg_class.oid",
            "pg_class.relname",
            "pg_attribute.attrelid",
            "pg_index.indexrelid",
            "pg_index.indrelid",
        ),
        *(
            "pg_constraint.oid",
            "pg_constraint.confrelid",
            "pg_description.objoid",
            "pg_depend.objid",
            "pg_type.oid",
            "pg_enum.enumtypid",
        ),
    ],
)
def test_a_lookup_finds_the_rows_of_a_scan(servers: Pair, key: str) -> None:
    table = key.split(".")[0]
    with servers[0].connect() as connection:
        for value, count in connection.execute(
            f"SELECT {key}::text, count(*) FROM {table} GROUP BY 1"
        ).fetchall():
            assert connection.execute(
                f"SELECT count(*) FROM {table} WHERE {key} = '{value}'"
            ).fetchone() == (count,)
