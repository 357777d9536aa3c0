"""Creating, dropping, backing up and restoring databases, and the features that refuse them."""

import socket

import psycopg
import pytest
from databases import Database
from harness import Cluster, wait_until
from harness.ports import port_block
from restoring import Node, lightcone, moment, restore_cluster, utc
from sessions import (
    AP,
    EU,
    NEARBY,
    US,
    at,
    create_shop,
    failure,
    refusal,
    serve_sql,
    value,
    wait_closed,
)


def tables(cluster: Cluster, node: str = US) -> list[str]:
    return [table["name"] for table in cluster.http("GET", "/v1/tables", node=node)[1]["tables"]]


def start_with_sql(node: Node) -> Database:
    server = serve_sql(node)
    node.start()
    return server


def test_a_database_is_dropped_whatever_byte_its_first_key_ends_with(node):
    server = start_with_sql(node)
    with create_shop(server) as client:
        client.execute("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (-1)")
        client.execute("CREATE TABLE b (id uuid PRIMARY KEY); INSERT INTO b VALUES (repeat('f', 32)::uuid)")
    admin = server.connect()
    admin.execute("DROP DATABASE shop WITH (FORCE)")
    admin.execute("CREATE DATABASE shop")
    assert failure(Database(server.port, "shop").connect(), "TABLE b") == "42P01"


def test_each_change_of_a_database_is_in_force_everywhere_when_it_returns(cluster):
    assert tables(cluster) == ["default"]
    admin, name = at(cluster, US, "postgres").connect(), "My-shop_2"
    admin.execute("CREATE TABLE notes (id int)")
    for _ in range(2):
        admin.execute(f'CREATE DATABASE "{name}"')
        client = at(cluster, AP, name).connect()
        assert value(client, "SHOW TimeZone") == "UTC"
        client.execute("CREATE TABLE t (id serial)")
        assert value(client, "INSERT INTO t DEFAULT VALUES RETURNING id") == 1
        assert failure(admin, f'CREATE DATABASE "{name}"') == "42P04"
        admin.execute(f"ALTER DATABASE \"{name}\" SET TimeZone = 'Asia/Tokyo'")
        assert at(cluster, EU, name).run("psql", "-Atc", "SHOW TimeZone") == "Asia/Tokyo\n"
        assert cluster.json("table", "show", f"sql@{name}")["policy"]["writers"] == f"consensus({US})"
        admin.execute(f'DROP DATABASE "{name}" WITH (FORCE)')
        assert "does not exist" in refusal(at(cluster, AP, name))
        wait_closed(client)
    assert failure(admin, 'CREATE DATABASE "a:b"') == "22023"
    admin.execute("CREATE DATABASE shop")
    with at(cluster, AP).connect():
        assert failure(admin, "DROP DATABASE shop") == "55006"
    admin.execute("DROP DATABASE shop")
    wait_until(lambda: tables(cluster) == ["default", "sql@postgres"], "the tables are dropped")
    cluster.wait_converged()


@pytest.mark.parametrize("is_created_early", [True, False])
def test_a_former_primary_brings_no_rows_into_the_next_database_of_the_same_name(start_cluster, is_created_early):
    cluster = start_cluster(options=NEARBY)
    client, admin = create_shop(at(cluster, US, "postgres")), at(cluster, EU, "postgres").connect()
    client.execute("BEGIN; CREATE TABLE late (id int); INSERT INTO t VALUES (2, 0)")
    cluster.fault("cut", US)
    with pytest.raises(psycopg.Error):
        client.execute("COMMIT")
    admin.execute("DROP DATABASE shop WITH (FORCE)")
    if not is_created_early:
        cluster.fault("heal")
        wait_until(lambda: "sql@shop" not in tables(cluster, EU), "the table is dropped")
    create_shop(at(cluster, EU, "postgres")).close()
    cluster.fault("heal")
    cluster.wait_converged()
    reader = at(cluster, EU).connect()
    assert value(reader, "SELECT count(*) FROM t") == 1 and failure(reader, "SELECT * FROM late") == "42P01"


def test_features_that_do_not_cover_sql_refuse_it(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    client = create_shop(at(cluster, US, "postgres"))
    dials = ["--writers any --read session", f"--placement {US}", "--read eventual", "--home hash", "--hash-tags on"]
    others = ["table create sql@other", "table drop sql@shop"]
    for command in [f"table alter sql@shop {it}" for it in dials] + others:
        done = cluster.run(*command.split())
        assert done.returncode != 0 and "SQL database" in done.stderr, command
    cluster.cli("table", "alter", "sql@shop", "--ack", "regions(2)")
    assert value(client, "UPDATE t SET n = 7 RETURNING n") == 7
    at(cluster, US, "postgres").run("psql", "-c", "DROP DATABASE shop WITH (FORCE)", "-c", "DROP DATABASE postgres WITH (FORCE)")
    wait_until(lambda: tables(cluster) == ["default"], "the tables are dropped")


def test_a_backup_has_rows_indexes_and_settings(start_cluster, nodes, tmp_path):
    cluster = start_cluster(options=NEARBY)
    create_shop(at(cluster, US, "postgres")).execute("ALTER DATABASE shop SET TimeZone = 'Asia/Tokyo'")
    cluster.wait_converged()
    cluster.cli("backup", "--region", US, "--to", str(tmp_path / "backup"))
    restore_cluster(cluster, "--from", tmp_path / "backup")
    wait_until(lambda: not refusal(at(cluster, EU)), "the database is restored")
    client = at(cluster, EU).connect()
    assert failure(client, "INSERT INTO t VALUES (1, 1)") == "23505"
    assert value(client, "UPDATE t SET n = n + 1 RETURNING n") == 1
    assert value(client, "SHOW TimeZone") == "Asia/Tokyo"
    (alone := nodes.init(US)).restore("--from", tmp_path / "backup", "--wait-for", "none")
    client = Database(start_with_sql(alone).port, "shop").connect()
    with pytest.raises(psycopg.errors.CannotConnectNow) as caught:
        client.execute("SELECT n FROM t")
    alone.cli(*caught.value.diag.message_hint.split("`")[1].split()[1:])
    assert value(client, "UPDATE t SET n = n + 1 RETURNING n") == 1


def test_a_copy_with_one_node_names_the_commands_that_open_its_partitions(start_cluster, nodes, tmp_path):
    cluster = start_cluster(options=NEARBY)
    admin = at(cluster, US, "postgres").create("shop").connect()
    admin.execute(f'ALTER DATABASE shop SET PRIMARY REGION "{US}"')
    admin.execute("CREATE TABLE people (name text) LOCALITY REGIONAL BY ROW")
    for region in cluster.regions:
        at(cluster, region).connect().execute("INSERT INTO people VALUES ('somebody')")
    cluster.wait_converged()
    cluster.cli("backup", "--region", US, "--to", str(tmp_path / "backup"))
    (alone := nodes.init(US)).restore("--from", tmp_path / "backup", "--wait-for", "none")
    client = Database(start_with_sql(alone).port, "shop").connect()
    with pytest.raises(psycopg.errors.CannotConnectNow) as caught:
        client.execute("TABLE people")
    for command in caught.value.diag.message_hint.split("`")[1::2]:
        alone.cli(*command.split()[1:])
    assert value(client, "SELECT count(*) FROM people") == 3


def test_a_removed_node_ends_its_sessions_and_refuses_new_ones(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    create_shop(at(cluster, US, "postgres")).close()
    client = at(cluster, EU).connect()
    cluster.wait_converged()
    cluster.cli("region", "remove", EU)
    wait_closed(client)
    assert "was removed" in refusal(at(cluster, EU))


def test_a_restore_to_a_time_undoes_drop_table_and_drop_database(nodes, tmp_path):
    (archive := tmp_path / "archive").mkdir()
    server = start_with_sql(old := nodes.init(US).archive_to(url=archive, location=US))
    old.wait_archived(1)
    client = create_shop(server)
    create_shop(server, "other").close()
    old.wait_archived()
    # The drops usually fall into the same segment of the archive as this time.
    before = moment()
    client.execute("DROP TABLE t")
    client.execute("DROP DATABASE other")
    wait_until(lambda: "sql@other" not in old.cli("table", "list"), "the table is dropped")
    old.wait_archived()
    old.stop()
    earlier, latest = nodes.init(US), nodes.init(US)
    earlier.restore("--from", archive, "--to-time", utc(before))
    port = start_with_sql(earlier).port
    for name in ("shop", "other"):
        assert value(Database(port, name).connect(), "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n") == 1
    latest.restore("--from", archive)
    port = start_with_sql(latest).port
    assert failure(Database(port, "shop").connect(), "SELECT * FROM t") == "42P01"
    assert "does not exist" in refusal(Database(port, "other"))


def test_a_restore_around_drop_database_has_all_of_it_or_nothing(nodes, tmp_path):
    (archive := tmp_path / "archive").mkdir()
    server = start_with_sql(old := nodes.init(US).archive_to(url=archive, location=US))
    old.wait_archived(1)
    for name in ("gone", "replaced"):
        with create_shop(server, name) as client:
            client.execute(f'ALTER DATABASE {name} SET PRIMARY REGION "{US}"')
            client.execute("ALTER TABLE t SET LOCALITY REGIONAL BY ROW")
    old.wait_archived()
    before = moment()
    server.run("psql", "-c", "DROP DATABASE gone", "-c", "DROP DATABASE replaced")
    after = moment()
    server.create("replaced")
    old.wait_archived()
    old.stop()
    earlier, later = nodes.init(US), nodes.init(US)
    earlier.restore("--from", archive, "--to-time", utc(before))
    later.restore("--from", archive, "--to-time", utc(after))
    with_them, without_them = start_with_sql(earlier), start_with_sql(later)
    for name in ("gone", "replaced"):
        assert value(Database(with_them.port, name).connect(), "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n") == 1
        assert "does not exist" in refusal(Database(without_them.port, name))
        create_shop(without_them, name).close()


def test_a_new_node_gets_the_database_and_is_its_primary_without_a_listener(nodes):
    client = create_shop(start_with_sql(first := nodes.init(US)))
    nodes.join(first, EU).start()
    wait_until(lambda: lightcone("home", "move", "sql@shop", "--to", EU, "--at", first.url).returncode == 0, "the home moves")
    assert value(client, "UPDATE t SET n = n + 1 RETURNING n") == 1


def test_a_dev_cluster_shows_its_sql_ports_and_refuses_a_chosen_one_that_is_taken(start_cluster):
    cluster = start_cluster(regions=[US])
    assert f"psql -h 127.0.0.1 -p {cluster.sql_port(US)} " in cluster.log.read_text()
    with port_block() as base, socket.create_server(("127.0.0.1", base + 21)):
        done = lightcone("dev", "--control-port", base, "--resp-base", base + 1, "--http-base", base + 10, "--sql-base", base + 20)
        assert f"(for SQL of {EU}): already in use" in done.stderr
