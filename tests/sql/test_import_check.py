"""Settings, locales and rights carry over in `lightcone import`, or the check refuses. What it passes then imports."""

# ruff: noqa: F811
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest
from databases import PROGRAMS, unique_name
from dumps import contents, execute
from importing import (  # noqa: F401
    OWNER,
    SMALL,
    Import,
    create_source,
    server,
    servers,
    source,
    source_server,
    target,
)
from sessions import value

ICU = "LOCALE_PROVIDER icu ICU_LOCALE"
HASHED = "PARTITION BY HASH (k); CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 1, REMAINDER 0)"
CALL = "CREATE EXTENSION pgcrypto; CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS $$BEGIN PERFORM {}; END$$"
ORDERS = """
    CREATE TABLE orders (at timestamptz, day date, total int, CHECK (day = at::date));
    INSERT INTO orders VALUES ('2026-03-31 09:00', '2026-03-31', 100), ('2026-03-31 21:30', '2026-03-31', 20);
    CREATE MATERIALIZED VIEW daily AS SELECT at::date::text AS day, sum(total) FROM orders GROUP BY 1;
    CREATE FUNCTION tenant() RETURNS text LANGUAGE sql AS $$SELECT current_setting('app.tenant')$$"""
# The version, the options of the database, its contents, and a part of the only problem.
REFUSED = {
    "large jsonb": ("15", "", "CREATE TABLE t AS SELECT to_jsonb(repeat('x', 10000000))", "table public.t"),
    "large key": ("15", "", "CREATE TABLE t AS SELECT repeat('x', 12000) k; CREATE INDEX ON t USING hash (k)", "index"),
    "hash of an enum": ("15", "", f"CREATE TYPE e AS ENUM ('a'); CREATE TABLE t (k e) {HASHED}", "other partitions"),
    "hash of LATIN1": ("15", "ENCODING LATIN1 LC_CTYPE 'C'", f"CREATE TABLE t (k text) {HASHED}", "other partitions"),
    "invalid bytes": ("15", "ENCODING SQL_ASCII", r"CREATE TABLE t AS SELECT E'\xe9'::text", "invalid byte sequence"),
    "generated": ("15", "LOCALE 'C'", "CREATE TABLE t (a text, b text GENERATED ALWAYS AS (lower(a)) STORED); INSERT INTO t VALUES ('É')", "b gets"),
    "infinity": ("newest", "", "CREATE TABLE t AS SELECT 'infinity'::interval", "infinity"),
    "null": ("newest", "", "CREATE TABLE t AS SELECT NULL::int n; ALTER TABLE t ADD NOT NULL n NOT VALID", "not-null"),
    "orphan": (
        "15",
        "",
        "CREATE TABLE t (id int PRIMARY KEY, up int REFERENCES t); SET session_replication_role = replica; INSERT INTO t VALUES (1, 2), (3, NULL)",
        "rows without a parent: 1",
    ),
    "virtual": ("newest", "", "CREATE TABLE t (id int PRIMARY KEY, v int GENERATED ALWAYS AS (id)); ALTER TABLE t REPLICA IDENTITY FULL", "virtual"),
}
# The same, with the name for --accept.
DIFFERENT = [
    ("15", "LOCALE 'C'", "", "locale"),
    ("newest", f"{ICU} 'en' ICU_RULES '&z < a'", "", "locale"),
    ("newest", "LOCALE_PROVIDER builtin BUILTIN_LOCALE 'PG_UNICODE_FAST'", "", "locale"),
    ("newest", "", "CREATE TABLE t AS SELECT to_tsvector('english', 'We added a page')", "stems"),
    ("15", "", CALL.format("pgp_sym_encrypt('a', 'b')"), "missing-functions"),
    ("15", "", CALL.format("crypt('a', gen_salt('md5'))"), "missing-functions"),
    ("15", "", "CREATE EXTENSION pgcrypto; CREATE TABLE t AS SELECT crypt('a', gen_salt('md5'))", "password-hashes"),
    ("15", "", f"CREATE TABLE t (); ALTER TABLE t OWNER TO {OWNER}; REVOKE UPDATE, DELETE ON t FROM {OWNER}", "owner-privileges"),
    ("15", "", f"CREATE TABLE t (); GRANT SELECT ON t TO {OWNER}", "database-owner"),
    ("15", "", "ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC", "default-privileges"),
    ("15", "", "CREATE USER {name} CONNECTION LIMIT 3; CREATE TABLE t (); GRANT SELECT ON t TO {name}", "user-limits"),
    ("15", "", "ALTER DATABASE {name} SET default_transaction_read_only = on", "read-only"),
    ("15", "", "ALTER DATABASE {name} SET IntervalStyle = sql_standard", "intervalstyle"),
    ("15", "", "ALTER ROLE \"default\" IN DATABASE {name} SET lock_timeout = '1h'", "hidden-settings"),
]


def superuser_source(servers, version: str, name: str, options: str, statements: str):
    source = replace(create_source(servers(version), name, options), user="default")
    with source.connect(client_encoding="UTF8") as connection:
        connection.execute(statements.replace("{name}", name))
    return source


@pytest.mark.parametrize("case", REFUSED)
def test_the_check_finds_what_would_fail_later(servers, database_name, case):
    version, options, statements, expected = REFUSED[case]
    source = superuser_source(servers, version, database_name, options, statements)
    (problem,) = Import(source, None, "--check", "--accept=locale").result(1)["problems"]
    assert expected in f"{problem['object']}: {problem['problem']}" and problem["remedy"]


@pytest.mark.parametrize(("version", "options", "statements", "name"), DIFFERENT)
def test_a_difference_is_refused_until_it_is_accepted(servers, target, version, options, statements, name):
    source = superuser_source(servers, version, target.name, options, statements)
    (problem,) = Import(source, target, "--check").result(1)["problems"]
    assert problem["remedy"].endswith(f"--accept {name}")
    Import(source, target, "--check", f"--accept={name}").result()
    Import(source, target, f"--accept={name}").result()


@pytest.mark.parametrize(
    ("version", "change", "difference"),
    [
        pytest.param("15", "ALTER TABLE log ENABLE ROW LEVEL SECURITY", "no row security on public.log", marks=pytest.mark.short),
        ("15", "REVOKE {name}_team FROM {name}", "SELECT for {name} on public.t"),
        ("15", "REVOKE UPDATE ON log FROM PUBLIC", "UPDATE (n) on public.log"),
        ("15", "ALTER POLICY low ON t USING (id < 2)", "no policy low on public.t"),
        ("newest", "ALTER POLICY own ON t USING (n = 1)", "policy own on public.t"),
    ],
)
def test_a_prepared_target_admits_nobody_whom_the_source_keeps_out(servers, target, version, change, difference):
    rights = """CREATE ROLE {name}_team; CREATE USER {name} IN ROLE {name}_team; GRANT SELECT ON t TO {name}_team;
        GRANT UPDATE (n) ON log TO PUBLIC; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON t TO {name}_team USING (n IN (SELECT n FROM log)); CREATE POLICY low ON t AS RESTRICTIVE USING (id < 9)"""
    source = superuser_source(servers, version, target.name, "", f"{SMALL}; {rights}")
    Import(source, target, "--schema-only").result()
    execute(source, change.format(name=target.name))
    (problem,) = Import(source, target).result(1)["problems"]
    assert problem["object"] == difference.format(name=target.name)
    Import(source, target, "--accept=prepared-rights").result()


def test_awkward_rows_pass_the_check_and_are_imported(servers, target):
    statements = """
        CREATE TABLE large AS SELECT repeat('x', 7000000) FROM generate_series(1, 2);
        CREATE TABLE old AS SELECT -1 AS n; ALTER TABLE old ADD CHECK (n > 0) NOT VALID;
        CREATE TABLE names (name text) PARTITION BY RANGE (name); CREATE TABLE a_to_m PARTITION OF names FOR VALUES FROM ('a') TO ('n');
        CREATE TABLE posts (id int PRIMARY KEY, body text, words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED);
        INSERT INTO names VALUES ('Bob'); INSERT INTO posts VALUES (1, 'We added a page')"""
    source = superuser_source(servers, "newest", target.name, f"{ICU} 'en'", statements)
    assert Import(source, target, "--check").result()["counts"]["verified"] == 5
    with Import(source, target, "--follow") as running:
        running.wait_ready()
        execute(source, "INSERT INTO posts VALUES (2, 'added')")
        running.cut_over()
    with target.connect() as connection:
        assert value(connection, "SELECT count(*) FROM posts WHERE words @@ to_tsquery('english', 'added')") == 2


def test_the_settings_of_the_server_carry_over(target):
    settings = {"default_transaction_isolation": "serializable", "IntervalStyle": "iso_8601", "lock_timeout": "1h", "app.tenant": "7"}
    settings |= {"TimeZone": "America/New_York", "search_path": "public"}
    with source_server(PROGRAMS, *(f"{name}={text}" for name, text in settings.items())) as server:
        execute(source := create_source(server, target.name), ORDERS)
        Import(source, target, "--check").result()
        with Import(source, target, "--follow") as running:
            running.wait_ready()
            execute(source, "INSERT INTO orders VALUES ('2026-04-01 23:00', '2026-04-01', 3); REFRESH MATERIALIZED VIEW daily")
            assert running.cut_over()["counts"]["verified"] == 2, "the change needs no second comparison"
        assert contents(target) == contents(source)
    with target.connect() as connection:
        assert {name: value(connection, f"SHOW {name}") for name in settings} == settings


def test_a_locale_loses_its_encoding_and_money_keeps_its_amounts(target, monkeypatch):
    with tempfile.TemporaryDirectory() as locales:
        Path(locales).chmod(0o755)
        subprocess.run(["localedef", "-i", "is_IS", "-f", "ISO-8859-1", f"{locales}/is_IS.ISO-8859-1"], check=True)
        monkeypatch.setenv("LOCPATH", locales)
        with source_server(PROGRAMS, "lc_monetary=is_IS.ISO-8859-1") as server:
            source = create_source(server, target.name, "ENCODING LATIN1 LOCALE 'is_IS.ISO-8859-1'")
            execute(source, "CREATE TABLE t AS SELECT 'Þór' AS name, 1500::money AS amount")
            problems = Import(source, target, "--check").result(1)["problems"]
            assert [it["object"] for it in problems] == ["setting lc_monetary", "column public.t.amount"]
            execute(source, "ALTER TABLE t ALTER amount TYPE numeric")
            Import(source, target, "--accept=lc_monetary").result()
    with target.connect() as connection:
        assert connection.execute("SELECT *, name > 'Z' FROM t").fetchall() == [("Þór", 1500, True)]


def test_an_index_that_has_failed_can_be_excluded_without_another_copy(source, target):
    execute(source, f"{SMALL}; CREATE TABLE pages AS SELECT repeat('x', 12000) body; CREATE INDEX bodies ON pages USING hash (body)")
    assert "index public.bodies" in Import(source, target, "--follow").error()
    assert Import(source, target, "--follow", "--exclude=bodies").cut_over()["counts"]["copied"] == 0


def test_a_target_with_another_locale_is_refused(source, target, lightcone):
    execute(lightcone, f"CREATE DATABASE {(name := unique_name())} LOCALE 'sv_SE.UTF-8'")
    assert "--accept locale" in Import(source, replace(target, name=name)).error()
