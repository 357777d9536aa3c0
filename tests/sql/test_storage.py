"""SQL rows in a node's files: erasure, encryption, disk faults, and restores of databases with localities."""

import json
import secrets
import shutil
import subprocess
from pathlib import Path

import pytest
from databases import Database
from harness import Cluster, wait_until
from residency.canaries import files_with_canaries
from residency.encryption import KeyFile, encrypted_bytes_of, wait_encrypted
from restoring import lightcone, moment, must, utc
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
)

PEOPLE = """
CREATE TABLE plans (name text PRIMARY KEY) LOCALITY GLOBAL;
CREATE TABLE people (
    region crdb_internal_region NOT NULL, name text, plan text DEFAULT 'free' REFERENCES plans, PRIMARY KEY (region, name)
) LOCALITY REGIONAL BY ROW AS region;
INSERT INTO plans VALUES ('free')
"""


def canaries(count: int) -> list[str]:
    return [secrets.token_hex(6) for _ in range(count)]


def regions_with(cluster: Cluster, text: str) -> list[str]:
    return [region for region in cluster.regions if files_with_canaries(cluster.directory(region), text)]


def create_people(cluster: Cluster, *actions: str) -> None:
    database = at(cluster, US, "postgres").create("shop")
    for action in (f'SET PRIMARY REGION "{US}"', *actions):
        database.alter(action)
    with database.connect() as connection:
        connection.execute(PEOPLE)


def add_person(cluster: Cluster, region: str, name: str, node: str | None = None) -> None:
    with at(cluster, node or region).connect() as connection:
        connection.execute("INSERT INTO people VALUES (%s, %s) RETURNING name", [region, name])


def test_a_purge_leaves_deleted_values_in_no_file(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    kept, deleted, replaced, truncated, dropped = texts = canaries(5)
    create_shop(at(cluster, US, "postgres"), "other").execute(f"CREATE TABLE gone AS SELECT '{dropped}'")
    client = create_shop(at(cluster, US, "postgres"))
    client.execute(f"CREATE TABLE people (name text PRIMARY KEY); CREATE TABLE log AS SELECT '{truncated}'")
    client.execute("INSERT INTO people VALUES (%s), (%s), (%s)", [kept, deleted, replaced])
    client.execute("UPDATE people SET name = 'new' WHERE name = %s", [replaced])
    # A forwarded commit stores its reply.
    at(cluster, EU).connect().execute("DELETE FROM people WHERE name = %s RETURNING name", [deleted])
    # Its snapshot has `log` too. Reading that table would block the TRUNCATE.
    (reader := at(cluster, US).connect()).execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t")
    client.execute("TRUNCATE log")
    client.execute("DROP DATABASE other WITH (FORCE)")
    cluster.wait_converged()
    assert [regions_with(cluster, text) for text in texts] == [[US, EU]] * 5
    cluster.cli("erase", "purge", "--no-wait")
    wait_until(lambda: "an open transaction" in cluster.cli("erase", "status"), "the purge waits for the reader")
    reader.close()
    cluster.cli("erase", "purge")
    assert [regions_with(cluster, text) for text in texts] == [[US, EU], [], [], [], []]
    assert value(client, "SELECT count(*) FROM people") == 2


def test_a_purge_covers_all_partitions_and_a_new_super_region(start_cluster):
    cluster = start_cluster(options=NEARBY)
    create_people(cluster)
    restricted, deleted, deleted_from_afar = texts = canaries(3)
    for region, name in ((EU, restricted), (EU, deleted), (AP, deleted_from_afar)):
        add_person(cluster, region, name, node=US)
    cluster.wait_converged()
    assert [regions_with(cluster, text) for text in texts] == [[US, EU, AP]] * 3
    at(cluster, US).alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    assert at(cluster, EU).connect().execute("DELETE FROM people WHERE name <> %s", [restricted]).rowcount == 2
    cluster.cli("erase", "purge")
    assert [regions_with(cluster, text) for text in texts] == [[EU], [], []]


def wait_purged(cluster: Cluster) -> None:
    def states() -> set[str]:
        return {it["state"] for it in cluster.http("GET", "/v1/erasures", node=EU)[1]["erasures"]}

    wait_until(lambda: states() == {"purged"}, "the purge has ended by itself", timeout_s=120)


def test_a_narrowing_purges_by_itself_also_on_nodes_that_are_down_or_restart(start_cluster):
    cluster = start_cluster(options=NEARBY)
    create_people(cluster, f'SET PRIMARY REGION "{EU}"')
    row, key, moved = canaries(3)
    add_person(cluster, EU, row)
    cluster.redis(EU).set("papers:1", key)
    (client := at(cluster, EU).connect()).execute(f"CREATE TABLE notes AS SELECT '{moved}'")
    cluster.wait_converged()
    assert [regions_with(cluster, text) for text in (row, key, moved)] == [[US, EU, AP]] * 3
    at(cluster, EU).alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    cluster.create_table("papers", "--placement", EU)
    cluster.fault("kill", US)
    cluster.fault("start", US)
    wait_purged(cluster)
    assert [regions_with(cluster, text) for text in (row, key, moved)] == [[EU], [EU], [US, EU, AP]]

    cluster.fault("kill", AP)
    client.execute(f'ALTER TABLE notes SET LOCALITY REGIONAL IN "{EU}"')
    wait_until(lambda: "deleting" in cluster.cli("erase", "status", node=EU), "the purge is due", timeout_s=60)
    cluster.fault("kill", US)
    for region in (US, AP):
        cluster.fault("start", region)
    wait_purged(cluster)
    assert (regions_with(cluster, moved), value(at(cluster, EU).connect(), "TABLE notes")) == ([EU], moved)


def test_erased_rows_are_purged_within_a_day(start_cluster):
    cluster = start_cluster(regions=[US])
    client = create_shop(at(cluster, US, "postgres"))
    client.execute("INSERT INTO t VALUES (2), (3); DELETE FROM t WHERE id = 1")
    assert cluster.json("erase", "status")["erasures"] == []
    for number in (2, 3):
        client.execute(f"ERASE FROM t WHERE id = {number}")
    (purge,) = cluster.json("erase", "status")["erasures"]
    assert (purge["state"], purge["tables"], purge["purge_due_ms"] - purge["requested_ms"]) == ("deleted", ["sql@shop"], 86_400_000)
    assert {it["state"] for it in cluster.json("erase", "purge")["erasures"]} == {"purged"}


def test_rows_indexes_and_the_schema_are_encrypted(node, tmp_path):
    key, (column, text) = KeyFile(tmp_path / "region.key"), canaries(2)
    server = serve_sql(node, key.section)
    node.start()
    database = server.create("shop")
    database.connect().execute(f"""CREATE TABLE t ("{column}" text PRIMARY KEY); INSERT INTO t VALUES ('{text}')""")
    assert node.run("keys", "rotate").returncode == 0
    wait_encrypted(node)
    node.stop()
    decrypted = encrypted_bytes_of(node.directory / "data", key.path)
    assert [(it.encode() in decrypted, files_with_canaries(tmp_path, it)) for it in (column, text)] == [(True, [])] * 2
    node.start()
    assert value(database.connect(), f"""SELECT * FROM t WHERE "{column}" = '{text}'""") == text


def test_a_region_whose_disk_fails_hands_its_partitions_over(start_cluster, tmp_path):
    library, source = tmp_path / "failing_disk.so", Path(__file__).parents[1] / "cluster/failing_disk.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    cluster = start_cluster(options=NEARBY, environment={"LD_PRELOAD": str(library), "DISK_FAULTS": str(tmp_path)})
    create_people(cluster)
    add_person(cluster, US, "before")
    (client := at(cluster, US).connect()).execute(
        f"BEGIN; INSERT INTO people VALUES ('{US}', 'lost'), ('{EU}', 'lost')"
    )
    (fault := tmp_path / f"{US}.fail").touch()
    assert failure(client, "COMMIT") in ("08007", "40001")
    add_person(cluster, US, "after", node=EU)
    # The failed commit has left no lock in eu-west.
    add_person(cluster, EU, "lost")
    cluster.fault("kill", US)
    fault.unlink()
    cluster.fault("start", US)
    cluster.wait_converged()
    rows = at(cluster, US).connect().execute("SELECT region, name FROM people ORDER BY name").fetchall()
    assert rows == [(US, "after"), (US, "before"), (EU, "lost")]


@pytest.mark.parametrize("source", ["backup", "archive"])
def test_a_restore_undoes_drop_table_and_keeps_localities(start_cluster, tmp_path, source):
    cluster = start_cluster(options=[*NEARBY, "--archive", str(tmp_path)] if source == "archive" else NEARBY)
    configs = {region: cluster.directory(region) / "node.toml" for region in cluster.regions}
    if source == "archive":
        wait_archived(configs, 1)
    create_people(cluster, f'ADD SUPER REGION eu VALUES "{EU}"')
    names = dict(zip(cluster.regions, canaries(3), strict=True))
    for region, name in names.items():
        add_person(cluster, region, name)
    cluster.wait_converged(has_restricted_data=True)
    for region in cluster.regions if source == "backup" else ():
        cluster.cli("backup", "--region", region, "--to", str(tmp_path / region), node=region)
    if source == "archive":
        # The restriction has begun new timelines, which cover nothing before their snapshots.
        wait_archived(configs, moment())
    before = moment()
    at(cluster, US).connect().execute("DROP TABLE people")
    if source == "archive":
        wait_archived(configs, moment())
    cluster.stop()
    for region, config in configs.items():
        shutil.rmtree(cluster.directory(region) / "data")
        origin = [tmp_path, "--to-time", utc(before)] if source == "archive" else [tmp_path / region]
        must("restore", "--config", config, "--from", *origin)
    cluster.start()
    cluster.wait_ready()
    wait_until(lambda: not any(refusal(at(cluster, region)) for region in cluster.regions), "the database is restored")

    inside, outside = at(cluster, EU).connect(), at(cluster, US).connect()
    assert dict(inside.execute("SELECT region, name FROM people").fetchall()) == names
    assert failure(inside, f"INSERT INTO people VALUES ('{AP}', '{names[AP]}')") == "23505"
    assert failure(outside, "TABLE people") == "42501" and failure(outside, "DELETE FROM plans") == "23503"
    for region in cluster.regions:
        add_person(cluster, region, f"{names[region]} junior")
    assert value(inside, "SELECT count(*) FROM people") == 6
    assert regions_with(cluster, names[EU]) == [EU]
    assert {f"/{EU}" in str(path) for path in files_with_canaries(tmp_path, names[EU])} == {True}


def wait_archived(configs: dict[str, Path], ms: int) -> None:
    def has_reached(region: str) -> bool:
        listed = json.loads(lightcone("restore-points", "--config", configs[region], "--json").stdout or "{}")
        return any(it["region"] == region and (it["until_ms"] or 0) >= ms for it in listed.get("timelines", []))

    wait_until(lambda: all(map(has_reached, configs)), "the archives are up to date", 60)


def test_a_full_disk_refuses_inserts_and_accepts_what_frees_space(node):
    server = serve_sql(node)
    node.start()
    client = create_shop(server)
    client.execute("INSERT INTO t VALUES (2, 0); CREATE TABLE a AS TABLE t; CREATE TABLE b AS TABLE t")
    node.stop()
    settings = node.config.read_text()
    node.configure(f"[storage]\ndisk_reserve_bytes = {shutil.disk_usage(node.directory).total}")
    node.start(healthy=False)
    database = Database(server.port, "shop")
    wait_until(lambda: "disk" in node.alarms() and not refusal(database), "the node has measured its disk")
    client = database.connect()
    for statement in ("INSERT INTO t VALUES (3, 0)", "UPDATE t SET n = 1", "CREATE INDEX ON t (n)"):
        assert failure(client, statement) == "53100"
    for statement in ("DELETE FROM t WHERE id = 2", "TRUNCATE a", "DROP TABLE b"):
        client.execute(statement)
    node.stop()
    node.config.write_text(settings)
    node.start()
    assert database.connect().execute("UPDATE t SET n = n + 5 RETURNING *").fetchall() == [(1, 5)]
