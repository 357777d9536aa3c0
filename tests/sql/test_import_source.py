"""`lightcone import` starts and keeps up on a busy source, and does not disturb its sessions."""

# ruff: noqa: F811
import os
import shutil
import signal
import subprocess
from dataclasses import replace

import pytest
from databases import PROGRAMS, SERVER_USER
from dumps import contents, execute
from harness import wait_until
from harness.ports import port_block
from importing import (  # noqa: F401
    SMALL,
    Import,
    create_source,
    server,
    servers,
    source,
    source_server,
    target,
)
from sessions import refusal, value

SLOW_TO_VACUUM = """
    CREATE TABLE events (id int, body text) WITH (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1, fillfactor = 10);
    INSERT INTO events SELECT i, repeat('x', 500) FROM generate_series(1, 4000) i; DELETE FROM events WHERE id % 2 = 0"""
VACUUMS = "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE relation = 'events'::regclass AND backend_type ~ 'autovacuum'"


@pytest.mark.parametrize("ignored", ["", "options"])
def test_a_pooler_is_refused_before_its_sessions_change(source, server, ignored):
    execute(source, SMALL)
    with port_block() as port:
        (users := server.directory / "users.txt").write_text('"default" ""')
        (settings := server.directory / "pool.ini").write_text(
            f"[databases]\n* = host=127.0.0.1 port={server.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n"
            f"unix_socket_dir =\npool_mode = transaction\nauth_type = trust\nauth_file = {users}\nignore_startup_parameters = {ignored}\n"
        )
        pooled = replace(source, port=port, user="default", password="")
        with subprocess.Popen([shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin"), "-q", settings], user=SERVER_USER) as pooler:
            try:
                wait_until(lambda: not refusal(pooled), "the pooler listens")
                assert "name PostgreSQL's own host and port" in Import(pooled, None, "--check").error()
                with pooled.connect() as application:
                    assert value(application, "SELECT count(*) || current_setting('synchronous_commit') FROM t") == "2on"
            finally:
                pooler.kill()


def test_autovacuum_stops_neither_the_start_nor_the_cut_over(target):
    with source_server(PROGRAMS, "fsync=off", "autovacuum_naptime=1") as server:
        execute(source := create_source(server, target.name), SLOW_TO_VACUUM)
        with replace(source, user="default").connect() as watcher:
            wait_until(lambda: value(watcher, VACUUMS), "autovacuum runs")
            with Import(source, target, "--follow") as running:
                running.wait_ready()
                wait_until(lambda: value(watcher, VACUUMS), "autovacuum runs again")
                running.cut_over()


def test_a_transaction_may_take_longer_than_the_timeout_of_the_source(target):
    with source_server(PROGRAMS, "fsync=off", "wal_sender_timeout=500ms") as server:
        execute(source := create_source(server, target.name), "CREATE TABLE visits AS SELECT md5(n::text), n FROM generate_series(1, 500) n")
        with Import(source, target, "--follow") as running:
            running.wait_ready()
            with target.connect() as obstacle:
                assert "Index" in str(obstacle.execute("EXPLAIN SELECT FROM visits WHERE left(md5, 64) COLLATE \"C\" = ''").fetchall())
                obstacle.execute("BEGIN; LOCK visits")
                execute(source, "UPDATE visits SET n = -n")
                running.wait_for("it is stuck", lambda line: line["lag_ms"] > 3000)
            running.cut_over()
        assert "replication timeout" not in (server.directory / "log").read_text()
        assert contents(target) == contents(source)


def test_the_copy_gives_way_to_a_truncate(source, database):
    tables = "CREATE TABLE a (n int); CREATE TABLE staging (n int)"
    execute(source, f"{tables}; INSERT INTO a VALUES (1); INSERT INTO staging VALUES (1)")
    execute(database, tables)
    with database.connect() as obstacle:
        obstacle.execute("BEGIN; LOCK a IN SHARE MODE")
        with Import(source, database, "--follow", "--retry-for=5m") as running:
            running.wait_for("it copies", lambda line: line["phase"] == "copying")
            execute(source, "SET lock_timeout = '1min'; TRUNCATE staging; INSERT INTO staging VALUES (2)")
            obstacle.execute("COMMIT")
            running.cut_over()
    assert contents(database) == contents(source)


def test_a_signal_does_not_block_a_source_that_is_in_use(source, target):
    execute(source, SMALL)
    with Import(source, target, "--follow", "--retry-for=2s") as running, source.connect() as application:
        running.wait_ready()
        application.execute("BEGIN; INSERT INTO log VALUES (1)")
        running.process.send_signal(signal.SIGINT)
        assert "the source still takes writes" in running.error()
        application.execute("COMMIT; UPDATE t SET n = 0")


def test_a_source_whose_commits_would_wait_for_the_import_is_refused():
    with source_server(PROGRAMS, "synchronous_commit=local", "synchronous_standby_names='*'") as server:
        assert "synchronous_standby_names" in Import(create_source(server, "shop"), None, "--check").result(1)["problems"][0]["problem"]
