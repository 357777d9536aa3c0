"""An import from PostgreSQL survives the failure of either side, and keeps restricted rows in their regions."""

import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from databases import Database, postgresql_directory
from dumps import contents, execute
from harness import wait_until
from importing import (
    LOGICAL,
    Import,
    create_source,
    leftovers,
    programs_of,
    source_server,
    url_of,
)
from sessions import AP, EU, NEARBY, US, at, failure, value

SHOPPING = """
from datetime import timedelta
from django.db import transaction
with transaction.atomic():
    for n in range(20):
        product = Product.objects.create(name=f"item {Product.objects.count()}.{Order.objects.latest('id').id}", price=2)
        order = Order.objects.create(customer=Customer.objects.first(), placed="2024-01-01T00:00Z", delay=timedelta(1), slot="8:00")
        Line.objects.create(order=order, product=product, quantity=n)
    order.delete()
"""
BALANCED = """SELECT (SELECT sum(bbalance) FROM pgbench_branches) = (SELECT sum(tbalance) FROM pgbench_tellers)
    AND (SELECT sum(bbalance) FROM pgbench_branches) = (SELECT coalesce(sum(delta), 0) FROM pgbench_history)"""
PEOPLE = """
    CREATE TABLE countries (code text PRIMARY KEY); INSERT INTO countries VALUES ('FR');
    CREATE TABLE users (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text, country text REFERENCES countries);
    CREATE TABLE pay (id serial PRIMARY KEY, note text);
    INSERT INTO users (name, country) VALUES ('canary-one', 'FR'); INSERT INTO pay (note) VALUES ('canary-two')
"""


@contextmanager
def repeating(*works: Callable[[], object]) -> Iterator[None]:
    stop = threading.Event()

    def repeat(work: Callable[[], object]) -> None:
        while not stop.is_set():
            work()

    with ThreadPoolExecutor() as pool:
        running = [pool.submit(repeat, work) for work in works]
        try:
            yield
        finally:
            stop.set()
        for it in running:
            it.result()


def wait_for_changes(running: Import) -> None:
    before = running.wait_for("it follows", lambda line: line["ready"])["counts"]["replayed"]
    running.wait_for("it applies changes", lambda line: line["counts"]["replayed"] > before)


@pytest.mark.parametrize(("version", "moment"), [("15", "following"), ("newest", "copying")])
def test_pgbench_and_django_move_in_while_the_importer_and_a_region_are_killed(start_cluster, tmp_path, version, moment):
    site = shutil.copytree(Path(__file__).parent / "applications/django_site", tmp_path / "site")

    def manage(database: Database, *arguments: str) -> str:
        return database.run_client(sys.executable, "-m", "django", *arguments, "--settings=settings", cwd=site)

    cluster = start_cluster(options=NEARBY)
    url, target = url_of(at(cluster, US), at(cluster, EU)), at(cluster, EU)
    with source_server(programs_of(version)) as server:
        source = create_source(server, "shop")
        source.run("pgbench", "-i")
        for command in (["makemigrations", "shop"], ["migrate"], ["shell", "-c", "from shop import sample; sample.create()"]):
            manage(source, *command)
        bank, shop = lambda: source.run("pgbench", "-nT2", "-c2", "-R50"), lambda: manage(source, "shell", "-c", SHOPPING)
        with repeating(bank, shop):
            with Import(source, url, "--follow") as first:
                if moment == "copying":
                    first.wait_for("it copies", lambda line: line["counts"]["copied"])
                else:
                    wait_for_changes(first)
                cluster.fault("kill", US)
                wait_for_changes(first)
                with target.connect() as connection:
                    assert all(value(connection, BALANCED) for _ in range(30)), "a transaction is visible in part"
            second = Import(source, url, "--follow")
            cluster.fault("start", US)
            wait_for_changes(second)
        assert second.cut_over()["counts"]["copied"] == 0
        assert (contents(target), leftovers(source)) == (contents(source), [])
    manage(target, "migrate", "--check")
    manage(target, "shell", "-c", SHOPPING)
    target.run("pgbench", "-nt20")


def test_a_cut_link_and_a_crash_of_the_source_lose_no_change(regional_cluster, database_name):
    here, there = (at(regional_cluster, region, database_name) for region in (US, AP))
    with source_server() as server:
        execute(source := create_source(server, database_name), "CREATE TABLE log (n int)")
        with Import(source, url_of(here, there), "--follow") as running:
            running.wait_ready()
            regional_cluster.fault("cut", US)
            execute(source, "INSERT INTO log SELECT generate_series(1, 30000)")
            try:
                running.wait_for("the rows arrive", lambda line: line["counts"]["replayed"])
            finally:
                regional_cluster.fault("heal")
            server.crash()
            server.start(*LOGICAL)
            execute(source, "INSERT INTO log VALUES (0)")
            running.cut_over()
        assert contents(there) == contents(source)


def test_the_import_follows_a_failover_of_the_source(regional_cluster, database_name):
    target, programs = at(regional_cluster, US, database_name), programs_of("newest")
    with source_server(programs) as primary, postgresql_directory(primary.port + 1, programs) as standby:
        execute(old := create_source(primary, database_name), "CREATE TABLE log (n int)")
        standby.run("pg_basebackup", "-d", Database(primary.port).url, "-R", "-CS", "standby", "-c", "fast")
        standby.start(*LOGICAL, "hot_standby_feedback=on", "sync_replication_slots=on")
        for statement in ("ALTER SYSTEM SET synchronized_standby_slots = standby", "SELECT pg_reload_conf()"):
            execute(Database(primary.port), statement)
        new = replace(old, port=standby.port)
        with Import(url_of(new, old), target, "--follow") as running:

            def is_synchronized() -> bool:
                execute(old, "INSERT INTO log VALUES (1)")
                execute(Database(primary.port), "SELECT pg_log_standby_snapshot()")
                time.sleep(0.5)
                with new.connect() as connection:
                    return value(connection, "SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary")

            running.wait_ready()
            wait_until(is_synchronized, "the standby has the slot")
            primary.crash()
            standby.run("pg_ctl", "promote")
            execute(new, "INSERT INTO log VALUES (2)")
            running.cut_over()
        assert (contents(target), leftovers(new)) == (contents(new), [])


def test_restricted_rows_pass_through_no_other_region(start_cluster):
    cluster = start_cluster(options=NEARBY)
    outside, inside = at(cluster, US), at(cluster, EU)
    with source_server() as server:
        execute(source := create_source(server, "shop"), PEOPLE)
        execute(source, "CREATE MATERIALIZED VIEW names AS SELECT name FROM users")
        Import(source, outside, "--schema-only").result()
        outside.alter(f'SET PRIMARY REGION "{US}"')
        localities = {"countries": "GLOBAL", "users": "REGIONAL BY ROW", "pay": f'REGIONAL IN "{EU}"'}
        execute(outside, "".join(f"ALTER TABLE {table} SET LOCALITY {locality};" for table, locality in localities.items()))
        outside.alter(f'ADD SUPER REGION europe VALUES "{EU}"')
        assert f"must not pass through {US}" in Import(source, outside, "--follow").error()
        assert "materialized view public.names" in Import(source, inside, "--follow").error()
        execute(inside, "DROP MATERIALIZED VIEW names")
        with Import(source, inside, "--follow") as running:
            running.wait_ready()
            execute(source, "TRUNCATE pay; INSERT INTO pay (note) VALUES ('canary-three'); UPDATE users SET name = 'canary-four'")
            running.cut_over()
    with inside.connect() as near, outside.connect() as far:
        assert near.execute("SELECT name, crdb_region, note FROM users, pay").fetchall() == [("canary-four", EU, "canary-three")]
        assert (value(far, "TABLE countries"), failure(far, "TABLE pay")) == ("FR", "42501")
    cluster.wait_converged(has_restricted_data=True)
    found = {it: subprocess.run(["grep", "-rqa", "canary-", cluster.directory(it)], check=False).returncode == 0 for it in (US, EU, AP)}
    assert found == {US: False, EU: True, AP: False}


def test_a_region_drops_the_values_that_it_has_borrowed_from_a_sequence(start_cluster):
    cluster = start_cluster(options=NEARBY)
    main, other = at(cluster, US), at(cluster, EU)
    with source_server() as server:
        execute(source := create_source(server, "shop"), "CREATE TABLE t (id serial PRIMARY KEY)")
        execute(source, "INSERT INTO t SELECT nextval('t_id_seq') FROM generate_series(1, 20)")
        Import(source, main, "--schema-only").result()
        main.alter(f'SET PRIMARY REGION "{US}"')
        execute(main, "ALTER TABLE t SET LOCALITY REGIONAL BY ROW")
        execute(other, "BEGIN; INSERT INTO t DEFAULT VALUES; ROLLBACK")
        Import(source, main).result()
    cluster.wait_converged()
    with other.connect() as connection:
        assert value(connection, "INSERT INTO t DEFAULT VALUES RETURNING id") > 20
