"""Exported snapshots, template databases, and `xmin`."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from databases import PROGRAMS
from harness import wait_until
from sessions import AP, EU, US, at, create_shop, failure, value

BEGIN = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY"
SCHEMA = """
    CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id serial PRIMARY KEY, m mood, n int); CREATE VIEW v AS TABLE t;
    CREATE FUNCTION doubled() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n = 2 * NEW.id; RETURN NEW; END';
    CREATE TRIGGER doubled BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION doubled();
    CREATE TRIGGER skip BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
    INSERT INTO t (m) SELECT 'ok' FROM generate_series(1, 3)
"""


def check_export(database) -> None:
    exporter, importer, writer = (database.connect() for _ in range(3))
    writer.execute(SCHEMA)
    exporter.execute(BEGIN)
    use = f"SET TRANSACTION SNAPSHOT '{value(exporter, 'SELECT pg_export_snapshot()')}'"
    writer.execute("DELETE FROM t")
    importer.execute(BEGIN)
    assert importer.execute(use).statusmessage == "SET"
    exporter.execute("COMMIT")
    assert value(importer, "SELECT count(*) FROM t") == 3
    assert failure(importer, use) == "25001"
    assert failure(importer, f"ROLLBACK; {BEGIN}; {use}") == "22023"
    assert failure(importer, f"ROLLBACK; BEGIN; {use}") == "0A000"


@pytest.mark.short
def test_a_session_imports_the_snapshot_of_another(either):
    check_export(either)


@pytest.mark.parametrize("has_regions", [False, True])
def test_a_snapshot_is_imported_in_another_region_than_the_primary(regional_cluster, database_name, has_regions):
    with at(regional_cluster, US, "postgres").temporary(database_name) as created:
        if has_regions:
            created.alter(f'SET PRIMARY REGION "{US}"')
        check_export(at(regional_cluster, EU, database_name))


def test_a_parallel_dump_of_a_busy_database_is_consistent(regional, reference, tmp_path):
    client, tables = regional[US].connect(), [f"t{number}" for number in range(6)]
    for table in tables:
        client.execute(f"CREATE TABLE {table} AS SELECT 0 AS n")
    with ThreadPoolExecutor() as pool:
        dump = pool.submit(regional[EU].run, "pg_dump", "--jobs=3", "--format=directory", f"--file={tmp_path / 'dump'}", "--table=t?")
        while not dump.done():
            client.execute("; ".join(f"UPDATE {table} SET n = n + 1" for table in tables))
        dump.result()
    reference.run_client(PROGRAMS / "pg_restore", "--dbname", reference.url, tmp_path / "dump")
    assert len(reference.connect().execute(" UNION ".join(f"TABLE {table}" for table in tables)).fetchall()) == 1


@pytest.mark.short
def test_a_template_is_copied_with_its_code_and_sequences(either):
    with either.connect() as client:
        client.execute(SCHEMA)
    admin, copy = replace(either, name="template1").connect(), replace(either, name=f"{either.name}_copy")
    admin.execute(f"CREATE DATABASE {copy.name} TEMPLATE {either.name}")
    with copy.connect() as client:
        assert client.execute("INSERT INTO v (m) VALUES ('ok') RETURNING id, n").fetchall() == [(4, 8)]
        assert client.execute("UPDATE t SET n = n").rowcount == 0
    assert value(either.connect(), "SELECT count(*) FROM t") == 3
    assert failure(admin, "CREATE DATABASE never TEMPLATE missing") == "3D000"
    admin.execute(f"DROP DATABASE {copy.name}")
    admin.close()


def test_only_an_owner_copies_a_template_and_one_with_regions_is_refused(regional_cluster, regional):
    admin = at(regional_cluster, US, "postgres").connect()
    create_shop(at(regional_cluster, US, "postgres")).execute("UPDATE t SET n = 7")
    admin.execute("CREATE USER tester CREATEDB PASSWORD 'x'; GRANT CONNECT ON DATABASE postgres TO tester")
    tester = replace(at(regional_cluster, AP, "postgres"), user="tester")
    assert failure(tester.connect(password="x"), "CREATE DATABASE clone TEMPLATE shop") == "42501"
    admin.execute("ALTER DATABASE shop OWNER TO tester")
    tester.connect(password="x").execute("CREATE DATABASE clone TEMPLATE shop")
    assert value(replace(tester, name="clone").connect(password="x"), "SELECT n FROM t") == 7
    assert failure(admin, f"CREATE DATABASE other TEMPLATE {regional[US].name}") == "0A000"
    assert failure(at(regional_cluster, US, "template1").connect(), "CREATE TABLE t ()") == "0A000"


@pytest.mark.short
def test_xmin_detects_a_concurrent_update(either):
    one, other, watcher = either.connect(), either.connect(), either.connect()
    one.execute("CREATE TABLE t (id int PRIMARY KEY, n int)")
    first = value(one, "INSERT INTO t VALUES (1, 0) RETURNING xmin")
    update = "UPDATE t SET n = n WHERE id = 1 AND xmin = %s RETURNING xmin"
    assert value(other, "SELECT xmin FROM t") == first
    one.execute("BEGIN")
    (second,) = one.execute(update, [first]).fetchone()
    assert second != first == value(other, "SELECT xmin FROM t")
    with ThreadPoolExecutor() as pool:
        late = pool.submit(other.execute, update, [first])
        wait_until(lambda: value(watcher, "SELECT count(*) FROM pg_locks WHERE NOT granted"), "the update waits")
        one.execute("COMMIT")
        assert late.result().rowcount == 0
    assert other.execute("SELECT t.xmin, * FROM t").fetchall() == [(second, 1, 0)]
    assert value(other, "DELETE FROM t RETURNING xmin") == second
