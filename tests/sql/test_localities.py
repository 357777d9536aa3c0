"""The DDL of regions and localities, and the tables that it declares in the catalogue."""

from contextlib import suppress

import psycopg
import pytest
from harness import Cluster, wait_until
from restoring import holds, restore_cluster, wait_agreeing
from sessions import AP, EU, NEARBY, US, at, failure, refusal, serve_sql, value

USERS = f"""
    CREATE TABLE users (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text, n int) LOCALITY REGIONAL BY ROW;
    INSERT INTO users (name, n, crdb_region) VALUES ('1', 1, '{US}'), ('secret', NULL, '{EU}'), ('3', 1, '{AP}')
"""
RESTRICT = f'ADD SUPER REGION eu VALUES "{EU}"'
# The partitions of regions are numbered from 2, in the order of their names.
GLOBAL, IN_EU, NEXT = 1, 3, 5


def policies(cluster: Cluster, database: str) -> dict[int, dict]:
    tables = [(*it["name"].partition(":"), it["policy"]) for it in cluster.http("GET", "/v1/tables", node=US)[1]["tables"]]
    return {int(number or 0): policy for name, _, number, policy in tables if name == f"sql@{database}"}


def notices(connection: psycopg.Connection, statement: str) -> str:
    found = []
    connection.add_notice_handler(lambda notice: found.append(notice.message_primary))
    connection.execute(statement)
    return "\n".join(found)


def assert_refused(connection: psycopg.Connection, expected: dict[str, str], prefix: str = "") -> None:
    assert {statement: failure(connection, f"{prefix} {statement}") for statement in expected} == expected


def test_rows_and_constraints_survive_every_change_of_locality(regional):
    client, other = regional[EU].connect(), regional[AP].connect()
    client.execute("CREATE TABLE t (id serial PRIMARY KEY, n int UNIQUE); INSERT INTO t (n) VALUES (1), (2)")
    client.execute("CREATE TABLE child (t int REFERENCES t); INSERT INTO child VALUES (1)")
    for locality in ["REGIONAL BY ROW", "GLOBAL", f'REGIONAL BY TABLE IN "{AP}"', "REGIONAL", "REGIONAL BY ROW"]:
        client.execute(f"ALTER TABLE t SET LOCALITY {locality}")
        assert other.execute("SELECT * FROM t WHERE n > 0 ORDER BY n").fetchall() == [(1, 1), (2, 2)]
        assert_refused(other, {"INSERT INTO t (n) VALUES (2)": "23505", "DELETE FROM t": "23503"})
    client.execute("BEGIN; ALTER TABLE t SET LOCALITY GLOBAL; ROLLBACK")
    client.execute("INSERT INTO t (n) VALUES (3); CREATE VIEW v AS TABLE t")
    assert value(other, "SELECT array_agg(crdb_region::text ORDER BY n) FROM t") == [US, US, EU]
    assert value(other, "SELECT * FROM child AS OF SYSTEM TIME follower_read_timestamp()") == 1
    refused = {
        "ALTER crdb_region SET VISIBLE": "0A000",
        "DROP crdb_region": "42P16",
        "ALTER crdb_region DROP NOT NULL": "42P16",
        "ALTER crdb_region TYPE text": "42P16",
        "SET LOCALITY REGIONAL BY ROW AS n": "42P16",
        "SET LOCALITY REGIONAL BY TABLE IN mars": "42704",
    }
    assert_refused(client, refused, "ALTER TABLE t")
    assert failure(client, "ALTER TYPE crdb_internal_region ADD VALUE 'mars'") == "2BP01"
    client.execute("CREATE TABLE keyed (r crdb_internal_region PRIMARY KEY) LOCALITY REGIONAL BY ROW AS r")
    assert failure(client, "CREATE TEMP TABLE mine (n int) LOCALITY GLOBAL") == "0A000"


@pytest.mark.parametrize("is_restricted", [False, True])
def test_ddl_covers_all_partitions_and_shows_no_restricted_value(regional, is_restricted):
    client, inside = regional[US].connect(), regional[EU].connect()
    client.execute(USERS)
    if is_restricted:
        regional[US].alter(RESTRICT)
    refused = {"ALTER n SET NOT NULL": "23502", "ADD CHECK (name < 'a')": "23514", "ADD UNIQUE (n)": "23505"}
    assert_refused(client, refused | {"ADD UNIQUE (n) DEFERRABLE": "23505"}, "ALTER TABLE users")
    client.execute("CREATE TABLE names (name text PRIMARY KEY) LOCALITY GLOBAL; INSERT INTO names VALUES ('1'), ('3')")
    for action, state in {"ALTER name TYPE int USING name::int": "22P02", "ADD FOREIGN KEY (name) REFERENCES names": "23503"}.items():
        with pytest.raises(psycopg.Error) as caught:
            client.execute(f"ALTER TABLE users {action}")
        assert (caught.value.sqlstate, "secret" in str(caught.value)) == (state, not is_restricted)
    client.execute("CREATE INDEX ON users (name)")
    client.execute("ALTER TABLE users ADD number serial, ADD day timestamp DEFAULT '2020-01-01 09:00'")
    client.execute("SET TimeZone = 'Asia/Tokyo'; ALTER TABLE users ALTER day TYPE timestamptz, ALTER name TYPE text USING upper(name)")
    assert value(inside, "SELECT day::text FROM users WHERE name = 'SECRET'") == "2020-01-01 00:00:00+00"
    assert value(inside, "SELECT count(DISTINCT number) FROM users") == 3
    client.execute("TRUNCATE users")
    assert value(inside, "SELECT count(*) FROM users") == 0


def test_ddl_waits_for_a_writer_in_another_region(regional):
    client, writer = regional[US].connect(), regional[EU].connect()
    client.execute(USERS)
    writer.execute("BEGIN; INSERT INTO users (name) VALUES ('1')")
    assert failure(client, "SET LOCAL lock_timeout = 200; CREATE INDEX ON users (n)") == "55P03"
    assert failure(client, "SELECT 1; LOCK users NOWAIT") == "55P03"
    writer.execute("COMMIT")
    assert failure(client, "CREATE UNIQUE INDEX ON users (name)") == "23505"
    client.execute("ALTER TABLE users ADD nothing int UNIQUE DEFERRABLE")


def test_regions_are_added_and_dropped_and_the_primary_moves(regional_cluster):
    admin = at(regional_cluster, AP, "postgres").connect()
    assert failure(admin, "CREATE DATABASE shop PRIMARY REGION mars") == "42704"
    assert failure(admin, "CREATE TABLE t () LOCALITY GLOBAL") == "55000"
    admin.execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" REGIONS "{EU}" SURVIVE REGION FAILURE')
    client, drop = at(regional_cluster, AP).connect(), f'ALTER DATABASE shop DROP REGION "{AP}"'
    client.execute("CREATE TABLE t (n int UNIQUE) LOCALITY REGIONAL BY ROW")
    assert value(client, "INSERT INTO t VALUES (1) RETURNING crdb_region") == US
    refused = {RESTRICT: "22023", f'DROP REGION "{US}"': "2BP01", f'SET PRIMARY REGION "{AP}"': "42704"}
    assert_refused(admin, refused, "ALTER DATABASE shop")
    admin.execute(f'ALTER DATABASE shop ADD REGION "{AP}"')
    assert "already" in notices(client, f'ALTER DATABASE shop ADD REGION "{AP}"')
    for use, undo in [
        ("INSERT INTO t VALUES (2)", "DELETE FROM t WHERE n = 2"),
        (f'CREATE TABLE u () LOCALITY REGIONAL BY TABLE IN "{AP}"', "DROP TABLE u"),
        (f"CREATE TABLE u AS SELECT '{{{AP}}}'::crdb_internal_region[]", "DROP TABLE u"),
        (f"CREATE VIEW v AS SELECT * FROM t WHERE crdb_region = '{AP}'", "DROP VIEW v"),
    ]:
        client.execute(use)
        assert failure(client, drop) == "2BP01", use
        client.execute(undo)
    client.execute(drop)
    assert failure(client, f"INSERT INTO t (crdb_region) VALUES ('{AP}')") == "22P02"
    client.execute(f'ALTER DATABASE shop SET PRIMARY REGION "{EU}"')
    assert value(client, "INSERT INTO t VALUES (3) RETURNING crdb_region") == EU
    client.execute(f'ALTER DATABASE shop ADD REGION "{AP}"')
    found = policies(regional_cluster, "shop")
    assert [it["writers"] for it in found.values()] == [f"consensus({it})" for it in (EU, EU, EU, US, AP)]
    assert found[GLOBAL]["ack"] == "leases"


def test_no_order_of_statements_lets_a_constraint_leave_a_super_region(regional_cluster, regional, database_name):
    client, inside, restrict = regional[US].connect(), regional[EU].connect(), f"ALTER DATABASE {database_name} {RESTRICT}"
    client.execute(USERS)
    client.execute(f'CREATE TABLE local (id int PRIMARY KEY) LOCALITY REGIONAL BY TABLE IN "{EU}"')
    client.execute("CREATE TABLE orders (id int UNIQUE, buyer uuid REFERENCES users)")
    conflicts = [
        ("CREATE UNIQUE INDEX i ON users (name)", "42P16", "DROP INDEX i"),
        ("ALTER TABLE users ALTER id DROP DEFAULT", "42P16", "ALTER TABLE users ALTER id SET DEFAULT gen_random_uuid()"),
        ("ALTER TABLE orders SET LOCALITY REGIONAL BY ROW", "42P16", "ALTER TABLE orders SET LOCALITY REGIONAL"),
        ("CREATE TABLE far (id int REFERENCES local)", "42830", "DROP TABLE far"),
        ("INSERT INTO orders SELECT 1, id FROM users WHERE name = 'secret'", "42501", "DELETE FROM orders"),
    ]
    for statement, state, undo in conflicts:
        client.execute(statement)
        assert failure(client, restrict) == state, statement
        assert policies(regional_cluster, database_name)[IN_EU]["placement"] == "everywhere"
        client.execute(undo)
    assert "will not survive" in notices(client, restrict)
    assert_refused(inside, {statement: state for statement, state, _ in conflicts[:-1]})
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="HINT: +Connect to a region of the placement"):
        client.execute("ALTER TABLE users SET LOCALITY GLOBAL")
    client.execute("CREATE UNIQUE INDEX ON users (crdb_region, name)")
    client.execute("CREATE TABLE late AS SELECT 1 AS n, 'eu-west'::crdb_internal_region AS r; CREATE INDEX ON late (n)")
    client.execute("ALTER TABLE late ALTER r SET NOT NULL; ALTER TABLE late SET LOCALITY REGIONAL BY ROW AS r")
    assert value(inside, "SELECT r FROM late WHERE n = 1") == EU


def test_a_super_region_is_widened_and_dropped_only_by_sql(regional_cluster, regional, database_name):
    client, count = regional[US].connect(), "SELECT count(*) FROM users"
    client.execute(USERS)
    regional_cluster.cli("region", "set", EU, "--jurisdictions", "eu")
    regional[AP].alter(RESTRICT)
    policy = policies(regional_cluster, database_name)[IN_EU]
    assert (policy["placement"], policy["within"], policy["writers"]) == ([EU], "eu", f"home({EU})")
    done = regional_cluster.run("table", "alter", f"sql@{database_name}:{IN_EU}", "--placement", "everywhere", "--within", "anywhere")
    assert "super regions" in done.stderr and failure(client, count) == "42501"
    refused = {
        f'ALTER SUPER REGION eu VALUES "{EU}", "{US}"': "22023",
        f'ADD SUPER REGION west VALUES "{EU}"': "22023",
        f'DROP REGION "{EU}"': "2BP01",
        "SURVIVE REGION FAILURE": "22023",
        "SURVIVE ZONE FAILURE": "22023",
    }
    assert_refused(client, refused, f"ALTER DATABASE {database_name}")
    assert "copied to every region" in notices(client, f"ALTER DATABASE {database_name} DROP SUPER REGION eu")
    assert value(client, count) == 3
    assert policies(regional_cluster, database_name)[IN_EU]["writers"] == f"consensus({EU})"
    regional[US].alter(f'ADD SUPER REGION pair VALUES "{EU}", "{AP}"')
    regional[AP].connect().execute(f"UPDATE users SET crdb_region = '{EU}' WHERE crdb_region = '{AP}'")
    assert failure(client, f'ALTER DATABASE {database_name} ALTER SUPER REGION pair VALUES "{EU}"') == "2BP01"
    for change in (f'DROP REGION "{AP}"', f'ADD REGION "{AP}"', f'ALTER SUPER REGION pair VALUES "{EU}", "{US}"'):
        regional[US].alter(change)
    placements = [it["placement"] for it in policies(regional_cluster, database_name).values()]
    assert [AP, EU] in placements, "the partition with the deleted row stays restricted"
    assert value(client, count) == 3 and failure(regional[AP].connect(), count) == "42501"


def test_a_zone_configuration_places_a_table(regional_cluster, regional, database_name):
    client, outside = regional[US].connect(), regional[AP].connect()
    client.execute("CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (1)")
    refused = {
        "num_replicas = 5": "0A000",
        "constraints = '[+ssd]'": "0A000",
        "constraints = 'eu'": "22023",
        "constraints = '[+region=mars]'": "42704",
        f"constraints = '[+region={US}]', lease_preferences = '[[+region={EU}]]'": "22023",
    }
    assert_refused(client, refused, "ALTER TABLE t CONFIGURE ZONE USING")
    for constraints in [f"[-region={AP}]", f'{{"+region={EU}": 2, +region={US}: 1}}']:
        client.execute(f"ALTER TABLE t CONFIGURE ZONE USING constraints = '{constraints}', lease_preferences = '[[+region={EU}]]'")
        number, policy = policies(regional_cluster, database_name).popitem()
        assert (number, policy["placement"], policy["writers"]) == (NEXT, [EU, US], f"home({EU})")
    assert value(client, "UPDATE t SET n = 2 RETURNING n") == 2 and failure(outside, "TABLE t") == "42501"
    assert failure(client, "ALTER TABLE t CONFIGURE ZONE DISCARD") == "42501"
    client.execute("SET lightcone.copy_restricted = on")
    client.execute("ALTER TABLE t CONFIGURE ZONE DISCARD")
    assert value(outside, "TABLE t") == 2


def test_an_interrupted_change_can_be_repeated_and_a_drop_removes_all_partitions(start_cluster):
    cluster = start_cluster(options=NEARBY)
    admin = at(cluster, US, "postgres").connect()
    admin.execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" REGIONS "{AP}"')
    client, writer, add = at(cluster, US).connect(), at(cluster, US).connect(), f'ALTER DATABASE shop ADD REGION "{EU}"'
    client.execute("CREATE TABLE t (name text, UNIQUE (crdb_region, name)) LOCALITY REGIONAL BY ROW; SET lock_timeout = 200")
    writer.execute("BEGIN; INSERT INTO t VALUES ('a')")
    assert failure(client, add) == "55P03" and len(policies(cluster, "shop")) == 5
    writer.execute("COMMIT")
    admin.execute(add)
    admin.execute(f"ALTER DATABASE shop {RESTRICT}")
    assert len(policies(cluster, "shop")) == 5
    at(cluster, EU).connect().execute("INSERT INTO t VALUES ('Kq7canaryZx9')")
    cluster.fault("cut", EU)

    def drop() -> psycopg.Cursor | None:
        # The catalogue may have to elect another leader first.
        with suppress(psycopg.errors.StatementCompletionUnknown, psycopg.errors.CannotConnectNow):
            return admin.execute("DROP DATABASE IF EXISTS shop WITH (FORCE)")

    wait_until(drop, "the database is dropped")
    cluster.fault("heal")
    wait_until(lambda: not policies(cluster, "shop"), "the tables are dropped")
    cluster.wait_converged()
    admin.execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    (client := at(cluster, US).connect()).execute(USERS)
    assert value(client, "SELECT count(*) FROM users") == 3
    cluster.stop()
    files = [path for path in cluster.log.parent.rglob("*") if path.is_file() and b"Kq7canaryZx9" in path.read_bytes()]
    assert files and all(EU in str(path) for path in files)


def test_rows_of_a_removed_region_stay_until_it_is_dropped(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    at(cluster, EU).run("psql", "-c", "CREATE TABLE t (n int PRIMARY KEY) LOCALITY REGIONAL BY ROW; INSERT INTO t VALUES (1)")
    cluster.wait_converged()
    cluster.cli("region", "remove", EU)
    client = at(cluster, US).connect()
    assert value(client, f"UPDATE t SET crdb_region = '{US}' RETURNING n") == 1
    client.execute(f'ALTER DATABASE shop DROP REGION "{EU}"')
    assert value(client, "SELECT count(*) FROM t") == 1


def test_zone_survival_needs_no_other_region(start_cluster):
    cluster = start_cluster(regions=[US], nodes_per_region=3)
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" SURVIVE ZONE FAILURE')
    assert {(it["ack"], it["failover"]) for it in policies(cluster, "shop").values()} == {("zones(2)", "auto")}
    assert failure(at(cluster, US).connect(), "ALTER DATABASE shop SURVIVE REGION FAILURE") == "22023"


def test_a_restriction_that_only_the_catalogue_has_is_in_force(start_cluster, tmp_path):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    (admin := at(cluster, US, "postgres").connect()).execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    at(cluster, US).run("psql", "-c", "CREATE TABLE t (n int UNIQUE) LOCALITY REGIONAL BY ROW")
    cluster.wait_converged()
    cluster.cli("backup", "--region", EU, "--to", str(backups := tmp_path / "backups"), node=EU)
    (earlier,) = [path for path in backups.iterdir() if path.is_dir()]
    at(cluster, US).run("psql", "-c", "DROP TABLE t")
    admin.execute(f"ALTER DATABASE shop {RESTRICT}")
    cluster.cli("backup", "--region", EU, "--to", str(backups), node=EU)
    restore_cluster(cluster, "--from", earlier)
    wait_until(lambda: not refusal(at(cluster, EU)), "the database is restored")
    inside = at(cluster, EU).connect()
    assert inside.execute("SHOW SUPER REGIONS FROM DATABASE shop").fetchall() == []
    # Until then, writers scan the table instead of locking keys, and no key leaves the placement.
    wait_until(lambda: not value(inside, "SELECT indcheckxmin FROM pg_index"), "the restored index is rebuilt")
    assert failure(inside, "INSERT INTO t VALUES (1)") == "42501"
    inside.execute("ALTER TABLE t DROP CONSTRAINT t_n_key; CREATE TABLE copy (n int)")
    inside.execute("INSERT INTO t VALUES (2)")
    assert_refused(inside, {"INSERT INTO copy TABLE t": "42501", "CREATE TABLE other AS TABLE t": "42501"})
    inside.execute(f"ALTER DATABASE shop {RESTRICT}")
    inside.execute(f"INSERT INTO t (n, crdb_region) VALUES (1, '{EU}')")


def test_a_drop_keeps_stranded_writes_in_their_placement(start_cluster):
    cluster, table = start_cluster(options=NEARBY), f"sql@shop:{IN_EU}"
    (admin := at(cluster, US, "postgres").connect()).execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    admin.execute(f'ALTER DATABASE shop ADD SUPER REGION pair VALUES "{EU}", "{AP}"')
    (client := at(cluster, EU).connect()).execute("CREATE TABLE t (name text) LOCALITY REGIONAL BY ROW")
    cluster.cli("table", "alter", table, "--failover", "auto")
    client.execute("BEGIN; INSERT INTO t VALUES ('Kq7canaryZx9')")
    cluster.fault("cut", EU)
    failure(client, "COMMIT")
    wait_until(lambda: policies(cluster, "shop")[IN_EU]["writers"] == f"home({AP})", "the partition fails over")
    cluster.fault("heal")
    wait_until(lambda: table in cluster.run("stranded", "list", node=EU).stdout, "the write is listed")
    admin.execute("DROP DATABASE shop WITH (FORCE)")
    wait_until(lambda: not policies(cluster, "shop"), "the tables are dropped")
    cluster.stop()
    files = [path for path in cluster.log.parent.rglob("*") if path.is_file() and b"Kq7canaryZx9" in path.read_bytes()]
    assert files and not any(US in str(path) for path in files)


@pytest.mark.parametrize("others", [[], [AP]], ids=["alone", "widened"])
def test_a_region_that_joins_after_a_drop_gets_no_restricted_rows(nodes, others):
    server = serve_sql(inside := nodes.init(EU))
    inside.start()
    outside = [nodes.join(inside, region) for region in others]
    for node in outside:
        serve_sql(node)
        node.start()

    def create(note: str, *changes: str) -> None:
        shop = server.create("shop")
        for change in (f'SET PRIMARY REGION "{EU}"', *changes):
            shop.alter(change)
        with shop.connect() as client:
            client.execute("CREATE TABLE t (note text) LOCALITY REGIONAL BY ROW")
            client.execute(f"INSERT INTO t VALUES ('{note}')")

    create("Kq7canaryZx9", RESTRICT)
    server.connect().execute("DROP DATABASE shop WITH (FORCE)")
    wait_until(lambda: "sql@shop" not in str(inside.get("/v1/tables")), "the tables are dropped")
    create("in a partition with the same number")
    inside.stop()
    inside.start()
    outside.append(nodes.join(inside, US).start())
    wait_agreeing(inside, *outside)
    assert [node.region for node in nodes.all if holds(node.directory, "Kq7canaryZx9")] == [EU]
