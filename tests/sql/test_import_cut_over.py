"""The cut-over of `lightcone import` lets applications switch only to equal tables, and nothing overwrites them afterwards."""

# ruff: noqa: F811
import signal
from dataclasses import replace

import pytest
from dumps import contents, execute
from harness import wait_until
from importing import SMALL, Import, leftovers, server, servers, source, target  # noqa: F401
from sessions import failure, value

KINDS = f"""{SMALL}; CREATE UNLOGGED TABLE carts (id int); CREATE VIEW all_of_t AS TABLE t;
    CREATE TABLE events (id int) PARTITION BY LIST (id); CREATE TABLE other_events PARTITION OF events DEFAULT"""
WRITES = ["UPDATE t SET n = 0", "DELETE FROM all_of_t", "TRUNCATE log", "INSERT INTO carts VALUES (1)", "INSERT INTO events VALUES (1)"]
TRACES = """SELECT (SELECT count(*) FROM pg_trigger WHERE tgname ~ '^lightcone_import')
    + (SELECT count(*) FROM pg_class WHERE relname ~ '^lightcone_import' OR relnamespace::regnamespace::text ~ '^lightcone_import')"""


def is_blocked(source) -> bool:
    with source.connect() as connection:
        return bool(value(connection, "SELECT count(*) FROM pg_trigger WHERE tgname ~ '^lightcone_import'"))


@pytest.mark.parametrize("server", [pytest.param("15", marks=pytest.mark.short), "newest"], indirect=True)
def test_only_one_side_takes_writes_and_no_later_run_overwrites_the_target(source, target):
    execute(source, KINDS)
    with Import(source, target, "--follow") as running, replace(source, user="default").connect() as forgotten:
        running.wait_ready()
        with target.connect() as early:
            assert [failure(early, it) for it in WRITES] == ["25006"] * len(WRITES)
        forgotten.execute("SET session_replication_role = replica")
        assert running.cut_over()["may_switch"]
        assert [failure(forgotten, it) for it in WRITES] == ["25006"] * len(WRITES)
        execute(target, "; ".join(WRITES))
        written = contents(target)
        assert "applications have switched" in Import(source, target, "--follow", "--delete-extra").error()
        Import(source, None, "--abandon").result()
        forgotten.execute("; ".join(WRITES))
        assert value(forgotten, TRACES) == 0
    with target.connect() as connection:
        assert (contents(target), leftovers(source), value(connection, TRACES)) == (written, [], 0)


@pytest.mark.parametrize("is_abandoned", [False, True])
def test_a_run_after_a_crash_at_the_switch_only_cleans_up(source, target, is_abandoned):
    execute(source, KINDS)
    with source.connect() as reader:
        with Import(source, target, "--follow", "--retry-for=5m") as running:
            running.wait_ready()
            # The import then waits to restore the table's replica identity.
            reader.execute("BEGIN; TABLE log")
            running.process.send_signal(signal.SIGTERM)
            running.wait_for("applications may switch", lambda line: line["may_switch"])
        reader.execute("COMMIT")
    execute(target, "INSERT INTO t (n) VALUES (3); INSERT INTO carts VALUES (7)")
    written = {query: rows for query, rows in contents(target).items() if "lightcone_import" not in query}
    if is_abandoned:
        Import(source, None, "--abandon").result()
    result = Import(source, target, "--follow", "--delete-extra").result(int(is_abandoned))
    assert result["may_switch"] == is_blocked(source) == (not is_abandoned)
    assert (contents(target), leftovers(source)) == (written, [])


@pytest.mark.parametrize("end", ["failure", "signal", "kill"])
def test_a_cut_over_that_does_not_come_to_the_switch_lifts_the_block(source, target, end):
    execute(source, SMALL)
    with Import(source, target, "--follow", f"--retry-for={'3s' if end == 'failure' else '5m'}") as running:
        running.wait_ready()
        with target.connect() as reader:
            # The import then waits to drop its trigger.
            reader.execute("BEGIN; TABLE t")
            running.process.send_signal(signal.SIGTERM)
            if end != "failure":
                wait_until(lambda: is_blocked(source), "the source is blocked")
                running.process.send_signal(signal.SIGKILL if end == "kill" else signal.SIGTERM)
            if end != "kill":
                assert not running.result(1)["may_switch"] and not is_blocked(source)
    with Import(source, target, "--follow") as resumed:
        resumed.wait_ready()
        execute(source, "INSERT INTO t (n) VALUES (3)")
        resumed.cut_over()
    assert contents(target) == contents(source)


def test_the_cut_over_reads_no_table(source, target):
    execute(source, SMALL)
    with Import(source, target, "--follow") as running:
        compared = running.wait_for("it is ready", lambda line: line["ready"])["counts"]["verified"]
        execute(source, "UPDATE t SET n = n + 1; TRUNCATE log; INSERT INTO log VALUES (1), (NULL); DELETE FROM log WHERE n IS NULL")
        assert running.cut_over()["counts"]["verified"] == compared == 2
    assert contents(target) == contents(source)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ("CREATE TABLE fresh AS SELECT 5 AS n; DROP TABLE log; ALTER TABLE fresh RENAME TO log", "were replaced at the source"),
        ("ALTER PUBLICATION {name} SET (publish = 'insert'); UPDATE t SET n = 5", "no longer in the import's publication"),
        ("ALTER PUBLICATION {name} DROP TABLE t; UPDATE t SET n = 5; ALTER PUBLICATION {name} ADD TABLE t", "tables differ"),
        ("ALTER TABLE t ALTER n TYPE int USING n + 1", "public.t (at least one of its 2 rows)"),
    ],
)
def test_a_change_that_the_stream_lacks_prevents_the_switch(source, target, change, error):
    execute(source, SMALL)
    with Import(source, target, "--follow") as running:
        running.wait_ready()
        execute(source, change.format(name=leftovers(source)[0][0]))
        running.process.send_signal(signal.SIGTERM)
        result = running.result(1)
    assert error in result["errors"][0] and "--delete-extra" in result["errors"][0]
    assert (result["may_switch"], is_blocked(source), leftovers(source)) == (False, False, [])
    Import(source, target, "--follow", "--delete-extra").cut_over()
    assert contents(target) == contents(source)


def test_a_later_change_that_the_target_stores_differently_prevents_the_switch(source, database):
    execute(source, "CREATE TABLE prices (id int PRIMARY KEY, price numeric)")
    execute(database, "CREATE TABLE prices (id int PRIMARY KEY, price numeric(9, 2))")
    with Import(source, database, "--follow") as running:
        running.wait_ready()
        execute(source, "INSERT INTO prices VALUES (1, 0.125)")
        running.process.send_signal(signal.SIGTERM)
        result = running.result(1)
    assert "public.prices (at least one" in result["errors"][0] and not result["may_switch"]


@pytest.mark.parametrize(
    ("change", "changed"),
    [("REVOKE SELECT ON t FROM PUBLIC", "table public.t"), ("REVOKE USAGE ON SCHEMA public FROM PUBLIC", "usage of schema public")],
)
def test_changed_rights_stop_the_import_until_they_are_accepted(source, target, change, changed):
    execute(replace(source, user="default"), f"CREATE USER {source.name}")
    execute(source, f"{SMALL}; GRANT SELECT ON t TO PUBLIC, {source.name}")
    with Import(source, target, "--follow") as running:
        running.wait_ready()
        execute(source, change)
        assert f"since the import began: {changed}" in running.error()
    with Import(source, target, "--follow", "--accept=changed-rights") as running:
        running.wait_ready()
        execute(replace(source, user="default"), f"ALTER USER {source.name} NOLOGIN")
        assert f"but Lightcone does not: {source.name}" in str(running.cut_over()["warnings"])


@pytest.mark.parametrize("how", ["", "CONCURRENTLY"])
def test_a_view_has_the_rows_of_the_last_refresh_at_the_switch(source, target, how):
    execute(source, f"{SMALL}; CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM t; CREATE UNIQUE INDEX ON total (sum)")
    with Import(source, target, "--follow") as running, source.connect() as reader, replace(source, user="default").connect() as admin:
        running.wait_ready()
        execute(source, f"UPDATE t SET n = 10; REFRESH MATERIALIZED VIEW {how} total")
        reader.execute("BEGIN; TABLE log")
        admin.execute(f"ALTER DATABASE {source.name} CONNECTION LIMIT 0")
        running.process.send_signal(signal.SIGTERM)
        running.wait_for("applications may switch", lambda line: line["may_switch"])
        with target.connect() as connection:
            assert value(connection, "TABLE total") == 20
        reader.execute("COMMIT")
        running.result()
