"""`lightcone import` checks, copies and follows a PostgreSQL database, and refuses what it cannot do."""

# ruff: noqa: F811
import signal
import subprocess
from dataclasses import replace

import pytest
from databases import SERVER_USER, unique_name
from dumps import LOAD_SAMPLE, contents, execute, schema, transfer
from harness import wait_until
from importing import (  # noqa: F401
    LOGICAL,
    OWNER,
    PASSWORD,
    SMALL,
    Import,
    create_source,
    leftovers,
    server,
    servers,
    source,
    source_server,
    target,
)
from sessions import failure, value

AWKWARD = """
    CREATE TABLE documents (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int, body text, twice int GENERATED ALWAYS AS (2 * n) STORED);
    ALTER TABLE documents ALTER body SET STORAGE EXTERNAL;
    CREATE TABLE comments (id serial PRIMARY KEY, document int REFERENCES documents ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE keyless (n numeric, data json, body text, flags bit(3), code char(4), tags text[]);
    ALTER TABLE keyless ALTER body SET STORAGE EXTERNAL;
    CREATE TABLE events (id int, day date, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
    CREATE TABLE old_events PARTITION OF events FOR VALUES FROM (MINVALUE) TO ('2020-01-01');
    CREATE TABLE new_events PARTITION OF events DEFAULT;
    CREATE TABLE ranks (position int PRIMARY KEY DEFERRABLE, name text);
    CREATE TABLE emptied (id int PRIMARY KEY); CREATE UNLOGGED TABLE scratch (id int); CREATE TABLE audit (id int);
    CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
    CREATE TRIGGER audit AFTER INSERT ON documents FOR EACH ROW EXECUTE FUNCTION audit();
    INSERT INTO documents (n, body) SELECT n, repeat(md5(n::text), 500) FROM generate_series(1, 5) n;
    INSERT INTO comments (document) VALUES (1), (2), (3);
    INSERT INTO keyless SELECT n, '{"a":  1}', repeat('x', 9000), '101', 'ab', '{a,NULL}' FROM unnest('{1.0,1.00,1.00,NULL}'::numeric[]) n;
    INSERT INTO events VALUES (1, '2019-01-01'), (2, '2021-01-01'); INSERT INTO ranks VALUES (1, 'a'), (2, 'b');
    INSERT INTO emptied VALUES (1), (2); CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM documents
"""
CHANGES = [
    "UPDATE documents SET n = n + 10; DELETE FROM documents WHERE id = 1; INSERT INTO documents (n) VALUES (7)",
    "UPDATE documents SET id = DEFAULT WHERE id = 2",
    "UPDATE keyless SET code = 'cd' WHERE ctid = (SELECT max(ctid) FROM keyless WHERE n::text = '1.00')",
    "DELETE FROM keyless WHERE n IS NULL OR n::text = '1.0'",
    "UPDATE events SET day = '2022-02-02' WHERE id = 1; INSERT INTO scratch VALUES (1)",
    "UPDATE ranks SET position = 3 - position",
    "INSERT INTO emptied VALUES (3); TRUNCATE emptied; INSERT INTO emptied VALUES (1)",
    "TRUNCATE events, comments; INSERT INTO events VALUES (3, '2001-01-01'); REFRESH MATERIALIZED VIEW total",
]
UNSUPPORTED = """
    CREATE TABLE users (id int PRIMARY KEY, profile xml, area polygon); CREATE VIEW profiles AS SELECT profile FROM users;
    CREATE TABLE countries (code text PRIMARY KEY); CREATE TABLE customers (id int PRIMARY KEY, country text REFERENCES countries);
    CREATE TABLE orders (customer int REFERENCES customers); CREATE TABLE archive () INHERITS (orders);
    CREATE RULE keep AS ON DELETE TO countries DO INSTEAD NOTHING
"""


both_versions = pytest.mark.parametrize("server", [pytest.param("15", marks=pytest.mark.short), "newest"], indirect=True)


@both_versions
def test_every_kind_of_object_is_copied(source, target, postgresql, server):
    with postgresql.temporary(unique_name()) as written, postgresql.temporary(unique_name()) as expected:
        written.run(*LOAD_SAMPLE, "-c", "ALTER TABLE orders RESET (fillfactor)")
        transfer(written, expected)
        transfer(written, source := replace(source, user="default"))
        result = Import(source, target, "--accept=stems").result()
        assert result["counts"]["copied"] == result["counts"]["verified"] > 130
        assert schema(target) == schema(expected)
        assert contents(target) == contents(expected)


@both_versions
def test_awkward_changes_are_applied_once_although_the_importer_is_killed(source, target):
    execute(source, AWKWARD)
    with Import(source, target, "--follow") as first:
        first.wait_ready()
        for change in CHANGES[:3]:
            execute(source, change)
        first.wait_for("changes are applied", lambda line: line["counts"]["replayed"])
    for change in CHANGES[3:]:
        execute(source, change)
    assert Import(source, target, "--follow").cut_over()["counts"]["copied"] == 1, "only the unlogged table is copied again"
    assert contents(target) == contents(source)
    with source.connect() as old, target.connect() as new:
        assert (leftovers(source), value(old, "SELECT count(*) FROM pg_class WHERE relreplident = 'f'")) == ([], 0)
        assert value(new, "INSERT INTO documents (n) VALUES (0) RETURNING id") == value(new, "SELECT max(id) FROM audit") == 8
        assert failure(new, "INSERT INTO comments (document) VALUES (1)") == "23503"


@both_versions
def test_the_check_lists_all_problems_and_their_remedies_work(source, target):
    execute(source, UNSUPPORTED)
    result = Import(source, target, "--check").result(1)
    found = {problem["object"]: problem["remedy"] for problem in result["problems"]}
    assert set(found) == {
        "column public.users.profile",
        "column public.users.area",
        "inheritance public.archive.inheritance",
        "rule public.countries.keep",
    }
    assert {it["statement"] for it in result["suggestions"]} == {
        "ALTER TABLE public.countries SET LOCALITY GLOBAL;",
        "ALTER TABLE public.customers SET LOCALITY REGIONAL BY ROW;",
        "ALTER TABLE public.orders SET LOCALITY REGIONAL BY ROW;",
    }
    assert Import(source, target).result(1)["problems"] == result["problems"]
    with replace(target, name="postgres").connect() as connection:
        assert (leftovers(source), value(connection, f"SELECT count(*) FROM pg_database WHERE datname = '{target.name}'")) == ([], 0)
    excluded = [f"--exclude={remedy.split(chr(39))[-2]}" for remedy in found.values()]
    assert any("view public.profiles" in it for it in Import(source, target, *excluded).result()["warnings"])


def test_the_check_names_what_the_source_lacks(postgresql, reference, target):
    execute(reference, f"CREATE USER {(user := unique_name())}; {SMALL}; GRANT SELECT ON log TO {user}")
    text = Import(replace(reference, user=user), target, "--follow").error()
    remedies = ["wal_level = logical", "REPLICATION", "GRANT CREATE ON", "SELECT ON public.t ", "ON public.t_id_seq", 'GRANT "default" TO']
    assert [remedy for remedy in remedies if remedy not in text] == []


def test_a_wrong_password_is_not_printed(source, target):
    assert "authentication failed" in Import(replace(source, password=f"{PASSWORD}!"), target).error()


def test_a_target_with_rows_is_refused(source, target):
    execute(source, SMALL)
    Import(source, target).result()
    execute(source, "DELETE FROM t WHERE id = 1")
    assert "it has rows in public.t" in Import(source, target, "--follow").error()
    assert leftovers(source) == []
    Import(source, target, "--delete-extra").result()
    assert contents(target) == contents(source)


@pytest.mark.parametrize("change", ["ALTER TABLE t ADD note text; UPDATE t SET n = 0", "CREATE TABLE more (id int)", "DROP TABLE log"])
def test_a_change_of_the_schema_stops_the_import(source, target, change):
    execute(source, SMALL)
    with Import(source, target, "--follow") as running:
        running.wait_ready()
        execute(source, change)
        text = running.error()
    assert "the schema of the source has changed" in text and "--abandon" in text
    assert any("of an earlier import retains" in it for it in Import(source, None, "--check").result()["warnings"])
    Import(source, None, "--abandon").result()
    assert leftovers(source) == []


def test_a_lost_slot_is_reported_and_the_remedy_works(source, target):
    execute(source, SMALL)
    with Import(source, target, "--follow") as running:
        running.wait_ready()
        assert "is running" in Import(source, None, "--abandon", "--retry-for=1s").error()
        assert "another process" in Import(source, target, "--follow", "--retry-for=1s").error()
    Import(source, None, "--abandon").result()
    execute(source, "INSERT INTO log VALUES (1)")
    assert "is lost" in (text := Import(source, target, "--follow").error()) and "--delete-extra" in text
    Import(source, target, "--follow", "--delete-extra").cut_over()
    assert contents(target) == contents(source)


def test_the_cut_over_waits_for_an_open_transaction(source, target):
    execute(source, SMALL)
    with Import(source, target, "--follow") as running, source.connect() as late:
        running.wait_ready()
        late.execute("BEGIN; INSERT INTO t (n) VALUES (3)")
        running.process.send_signal(signal.SIGINT)
        assert not running.wait_for("it sees the writer", lambda line: line["counts"]["source_is_active"])["may_switch"]
        late.execute("COMMIT")
        running.result()
    assert contents(target) == contents(source)


def test_a_dropped_target_ends_the_import(source, target, lightcone):
    execute(source, SMALL)
    with Import(source, target, "--follow") as running:
        running.wait_ready()
        execute(lightcone, f"DROP DATABASE {target.name} WITH (FORCE)")
        execute(source, "INSERT INTO log VALUES (1)")
        assert "has been dropped" in running.error()
    assert leftovers(source) == []


def test_the_check_finds_large_rows_and_mistyped_patterns(source):
    execute(source, "CREATE TABLE big (a text, b bytea); INSERT INTO big VALUES (repeat('x', 5000000), repeat('x', 5000000)::bytea)")
    result = Import(source, None, "--check", "--match=big", "--match=bug", "--exclude=bag").result(1)
    assert [problem["object"] for problem in result["problems"]] == ["--match 'bug'", "table public.big"]
    assert "--exclude 'bag' matches no object" in result["warnings"]


def test_an_importer_that_is_killed_during_the_copy_leaves_no_slot(source, target):
    execute(source, f"{SMALL}; INSERT INTO t (n) SELECT generate_series(1, 300000)")
    with Import(source, target, "--follow") as running:
        running.wait_for("rows are copied", lambda line: line["counts"]["copied"])
    with source.connect() as connection:
        wait_until(lambda: not value(connection, "SELECT count(*) FROM pg_replication_slots WHERE database = current_database()"), "no slot")
    execute(source, "DELETE FROM t WHERE id = 5")
    assert Import(source, target, "--follow").cut_over()["counts"]["verified"] == 300_001


def test_roles_keep_their_privileges(source, target):
    group, user = unique_name(), unique_name()
    execute(replace(source, user="default"), f"CREATE ROLE {group}; CREATE USER {user} IN ROLE {group}")
    execute(
        source,
        f"""{SMALL}; GRANT SELECT (n) ON t TO {group}; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        CREATE POLICY first ON t TO {group} USING (id = 1); ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO {group};
        ALTER DATABASE {source.name} SET work_mem = '7MB'""",
    )
    assert any("passwords cannot be copied" in it and user in it for it in Import(source, target).result()["warnings"])
    for name in (user, OWNER):
        execute(target, f"ALTER USER {name} PASSWORD 'new'")
    execute(replace(target, user=OWNER, password="new"), "CREATE TABLE later AS TABLE t")
    with replace(target, user=user, password="new").connect() as connection:
        assert connection.execute("SELECT n FROM t").fetchall() == [(1,)]
        assert (value(connection, "SELECT count(*) FROM later"), value(connection, "SHOW work_mem")) == (2, "7MB")
        assert failure(connection, "TABLE t") == failure(connection, "TABLE log") == "42501"


def test_no_user_gains_privileges(source, target):
    group, aloof, expired = unique_name(), unique_name(), unique_name()
    users = f"CREATE USER {aloof} NOINHERIT IN ROLE {group}; CREATE USER {expired} VALID UNTIL '2020-01-01' IN ROLE {group}"
    execute(replace(source, user="default"), f"CREATE ROLE {group}; {users}")
    execute(source, f"{SMALL}; GRANT SELECT ON t TO {group}; GRANT SELECT ON log TO {expired}")
    assert f"{aloof} in {group}" in (text := Import(source, target).error()) and "--accept memberships" in text
    warnings = "\n".join(Import(source, target, "--accept=memberships").result()["warnings"])
    assert f"{aloof} in {group}" in warnings and f"locks out: {expired}" in warnings
    with target.connect() as connection:
        readers = [it for it in (group, aloof, expired) if value(connection, f"SELECT has_table_privilege('{it}', 't', 'SELECT')")]
    assert readers == [group]


def test_the_owner_of_the_target_can_import_and_a_stranger_cannot(source, target, lightcone):
    execute(replace(source, user="default"), f"CREATE USER {(owner := unique_name())} REPLICATION")
    replace(source, user="default").alter(f"OWNER TO {owner}")
    execute(source := replace(source, user=owner), SMALL)
    execute(lightcone, f"CREATE USER {owner} PASSWORD '{PASSWORD}'")
    limited = replace(target, user=owner, password=PASSWORD)
    assert "import as a" in Import(source, limited, "--follow").error()
    execute(lightcone, f"CREATE DATABASE {target.name} OWNER {owner}")
    Import(source, limited, "--follow").cut_over()
    assert contents(target) == contents(source)


def test_tls_checks_the_certificate(target, monkeypatch):
    with source_server() as server:
        for name in ("server", "other"):
            files = ["-keyout", f"{name}.key", "-out", f"{name}.crt", "-addext", "basicConstraints=CA:FALSE"]
            command = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=old", "-addext", "subjectAltName=IP:127.0.0.1", *files]
            subprocess.run(command, cwd=server.directory, user=SERVER_USER, capture_output=True, check=True)
        execute(source := create_source(server, target.name), SMALL)
        assert "does not offer TLS" in Import(f"{source.url}?sslmode=require", target).error()
        with monkeypatch.context() as environment:
            environment.setenv("PGSSLMODE", "verify-full")
            environment.setenv("PGSSLROOTCERT", f"{server.directory}/server.crt")
            assert "does not offer TLS" in Import(source, target).error()
        server.crash()
        server.start(*LOGICAL, "ssl=on")
        assert "certificate" in Import(source, target, f"--from-authority={server.directory}/other.crt").error()
        Import(f"{source.url}?sslmode=require", None, "--check").result()
        Import(source, target, "--follow", f"--from-authority={server.directory}/server.crt").cut_over()
        assert contents(target) == contents(source)
