"""Every name in PostgreSQL's own lists exists, unless inventory_exclusions.txt gives a reason."""

from fnmatch import fnmatchcase
from pathlib import Path

import psycopg
import pytest

pytestmark = pytest.mark.short

# Stand-ins for the polymorphic types.
CONCRETE = {"anyarray": "int[]", "anycompatiblearray": "int[]", "anyenum": "mood", "record": "item", '"any"': "text"}
CONCRETE |= dict.fromkeys(["anyelement", "anynonarray", "anycompatible", "anycompatiblenonarray"], "int")
# Without those that only implement an operator, a cast, an index method or a step of an aggregate.
FUNCTIONS = """
SELECT proname, pronamespace::regnamespace::text, proargtypes::regtype[]::text[], provariadic <> 0, prokind::text,
    coalesce(proallargtypes::regtype[]::text[], ARRAY[prorettype::regtype::text])
FROM pg_proc p, coalesce(obj_description(p.oid, 'pg_proc'), '') AS about
WHERE about !~ '^(implementation of|aggregate (transition|inverse|final|combine)|I/O|(larger|smaller) of two)'
    AND NOT EXISTS (SELECT FROM pg_amproc WHERE amproc = p.oid) AND NOT EXISTS (SELECT FROM pg_cast WHERE castfunc = p.oid)
"""
OPERATORS = "SELECT oprname, nullif(oprleft, 0)::regtype::text, oprright::regtype::text FROM pg_operator"
CASTS = "SELECT castsource::regtype::text, casttarget::regtype::text FROM pg_cast"


def patterns(kind: str) -> list[str]:
    paragraphs = Path(__file__).with_name("inventory_exclusions.txt").read_text().split("\n\n")
    words = [" ".join(line for line in it.splitlines() if not line.startswith("#")).split() for it in paragraphs]
    return [pattern for it in words if it[:1] == [kind] for pattern in it[1:]]


def assert_only_excluded(kind: str, missing: set[str]) -> None:
    excluded = patterns(kind)
    unexplained = " ".join(sorted(it for it in missing if not any(fnmatchcase(it, pattern) for pattern in excluded)))
    assert not unexplained, unexplained
    assert [pattern for pattern in excluded if not any(fnmatchcase(it, pattern) for it in missing)] == [], "these exist now"


def outcome(client: psycopg.Connection, statement: str) -> str | None:
    """The SQLSTATE with which a statement fails before it runs."""
    state = client.pgconn.prepare(b"", statement.encode()).error_field(psycopg.pq.DiagnosticField.SQLSTATE)
    return state and state.decode()


@pytest.fixture
def servers(reference, database):
    """PostgreSQL, Lightcone, and a value of each type that Lightcone has."""
    theirs, ours = reference.connect(), database.connect()
    ours.execute("CREATE TYPE mood AS ENUM (); CREATE TABLE item (n int)")
    names = [name for (name,) in theirs.execute("SELECT oid::regtype::text FROM pg_type WHERE typtype <> 'c'")]
    values = {name: f"NULL::{CONCRETE.get(name, name)}" for name in names}
    usable = {name: it for name, it in values.items() if not outcome(ours, f"SELECT {it}")}
    return theirs, ours, {name: it for name, it in usable.items() if name not in ("internal", "cstring", "trigger")}


@pytest.mark.parametrize(
    ("kind", "query"),
    [
        # Only Debian's build has this one.
        ("setting", "SELECT name FROM pg_settings WHERE name <> 'extension_destdir'"),
        ("type", "SELECT typname || '=' || oid FROM pg_type WHERE typtype <> 'c' AND (typelem = 0 OR typname NOT LIKE '\\_%')"),
        ("column", """SELECT relname || '.' || attname FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
            WHERE relkind IN ('r', 'v') AND attnum > 0 AND c.oid < 16384"""),
    ],
)  # fmt: skip
def test_names(reference, database, kind, query):
    theirs, ours = ({name for (name,) in it.connect().execute(query.encode())} for it in (reference, database))
    assert_only_excluded(kind, theirs - ours)


def test_every_system_relation_can_be_read(database):
    client = database.connect()
    for (name,) in client.execute("SELECT oid::regclass::text FROM pg_class WHERE oid < 16384").fetchall():
        client.execute(f"SELECT it::text FROM {name} it")


def test_functions(servers):
    (theirs, ours, values), missing = servers, set()
    for name, schema, types, is_variadic, kind, results in theirs.execute(FUNCTIONS.encode()):
        if all(it in values for it in [*types, *results]):
            spread = "VARIADIC " if is_variadic and types[-1].endswith("[]") else ""
            arguments = [*(values[it] for it in types[:-1]), *(spread + values[it] for it in types[-1:])]
            call = f'{schema}."{name}"({", ".join(arguments)})' + (" OVER ()" if kind == "w" else "")
            if outcome(ours, f"SELECT {call}") in ("42883", "0A000") and outcome(ours, f"SELECT FROM {call} AS (n int)"):
                missing.add(f"{name}({','.join(types)})".replace(" ", "_"))
    assert_only_excluded("function", missing)


def test_operators_and_casts(servers):
    theirs, ours, values = servers
    values[None] = ""
    operators = [it for it in theirs.execute(OPERATORS) if it[1] in values and it[2] in values]
    missing = {f"{left}:{name}:{right}" for name, left, right in operators if outcome(ours, f"SELECT {values[left]} {name} {values[right]}")}
    assert_only_excluded("operator", {it.replace(" ", "_") for it in missing})
    casts = [it for it in theirs.execute(CASTS) if all(name in values for name in it)]
    assert_only_excluded("cast", {f"{one}:{other}".replace(" ", "_") for one, other in casts if outcome(ours, f"SELECT {values[one]}::{other}")})
