"""The only node of a super region loses its disk."""

import shutil
import urllib.error
from contextlib import suppress
from dataclasses import replace

import psycopg
import pytest
from harness import wait_until
from restoring import must, wait_agreeing
from sessions import AP, EU, US, serve_sql, value

SCHEMA = [
    f'ALTER DATABASE shop ADD SUPER REGION europe VALUES "{EU}"',
    "CREATE TABLE products (id int PRIMARY KEY) LOCALITY GLOBAL",
    "CREATE TABLE orders (id int) LOCALITY REGIONAL BY ROW",
    "CREATE TABLE totals (id int PRIMARY KEY)",
]


def order(client, number: int) -> None:
    """One transaction over a restricted and an ordinary row."""
    with client.transaction():
        client.execute(f"INSERT INTO orders VALUES ({number})")
        client.execute(f"INSERT INTO totals VALUES ({number})")


def is_healthy(node) -> bool:
    try:
        return node.get("/health?for=writes") is not None
    except urllib.error.HTTPError:
        return False


@pytest.mark.parametrize("has_backup", [pytest.param(True, marks=pytest.mark.short), False])
def test_the_node_names_its_lost_writes_and_serves_again_once_they_are_given_up(nodes, tmp_path, has_backup):
    server = serve_sql(first := nodes.init(US))
    first.start()
    lost, third = (nodes.join(first, region) for region in (EU, AP))
    europe, _ = (replace(serve_sql(node), name="shop") for node in (lost, third))
    wait_agreeing(first, lost.start(), third.start())
    server.connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" REGIONS "{EU}", "{AP}"')
    admin = replace(server, name="shop").connect()
    for statement in SCHEMA:
        admin.execute(statement)
    order(client := europe.connect(), 1)
    if has_backup:
        lost.cli("backup", "--region", EU, "--to", tmp_path / "backup")
    order(client, 2)
    lost.stop(is_crash=True)
    shutil.rmtree(lost.data)
    admin.execute("INSERT INTO totals VALUES (3)")
    if has_backup:
        must("restore", "--config", lost.config, "--from", tmp_path / "backup")
    first.cli("region", "reinitialize-node", 2)

    lost.spawn()
    served = []

    def names_next_step() -> bool:
        with suppress(psycopg.Error):
            served.append(value(europe.connect(), "SELECT count(*) FROM orders"))
        return "--give-up-lost-writes" in str(lost.get("/status"))

    wait_until(names_next_step, "the node names the next step")
    assert not served, "no client has seen the table without its last rows"
    assert "sql@shop:" in lost.get("/status")["trouble"] and not is_healthy(lost)
    if not has_backup:
        wait_until(lambda: "--give-up-lost-writes" in str(lost.alarms()), "an alarm names it too")
    lost.stop()
    lost.start("--give-up-lost-writes")
    wait_until(lambda: is_healthy(lost), "the node is healthy")
    order(client := europe.connect(), 4)
    assert value(client, "SELECT array_agg(id ORDER BY id) FROM orders") == ([1, 4] if has_backup else [4])
    # The lost partition has counted the ids of these rows too.
    assert value(client, "SELECT array_agg(id ORDER BY id) FROM totals") == [1, 2, 3, 4]
    lost.stop()
    lost.start()
    order(europe.connect(), 5)
    admin.execute("INSERT INTO products VALUES (1)")
    assert value(admin, "SELECT count(*) FROM totals") == 5


def test_rewrites_indexes_and_constraints_follow_the_rows_of_an_old_backup(nodes, tmp_path):
    server = serve_sql(first := nodes.init(US))
    first.start()
    lost, third = (nodes.join(first, region) for region in (EU, AP))
    europe, _ = (replace(serve_sql(node), name="shop") for node in (lost, third))
    wait_agreeing(first, lost.start(), third.start())
    server.connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" REGIONS "{EU}", "{AP}"')
    admin = replace(server, name="shop").connect()
    for statement in [*SCHEMA, "CREATE TABLE lines (n int CHECK (n > 0), total int REFERENCES totals) LOCALITY REGIONAL BY ROW"]:
        admin.execute(statement)
    order(client := europe.connect(), 1)
    client.execute("INSERT INTO lines VALUES (7, 1), (7, 1)")
    client.execute(f'CREATE TABLE notes (n text, kind text) LOCALITY REGIONAL BY TABLE IN "{EU}"')
    client.execute("INSERT INTO notes VALUES ('1', NULL), ('oops', 'a')")
    lost.cli("backup", "--region", EU, "--to", tmp_path / "backup")
    client.execute("DELETE FROM notes")
    for change in ("kind SET NOT NULL", "n TYPE int USING n::int", *["n TYPE int USING n + 1"] * 9):
        client.execute(f"ALTER TABLE notes ALTER {change}")
    for statement in ("DELETE FROM lines", "DELETE FROM totals", "CREATE UNIQUE INDEX once ON lines (n, crdb_region)"):
        client.execute(statement)
    client.execute("CREATE INDEX ON orders (id)")
    for change in ("ADD note text DEFAULT 'a'", "ALTER id TYPE numeric USING id * 1.0", "ADD at serial"):
        admin.execute(f"ALTER TABLE orders {change}")
    lost.stop(is_crash=True)
    shutil.rmtree(lost.data)
    must("restore", "--config", lost.config, "--from", tmp_path / "backup")
    first.cli("region", "reinitialize-node", 2)
    lost.start("--give-up-lost-writes")

    assert europe.connect().execute("TABLE notes").fetchall() == [(10, None)], "the first statement waits for the rows"
    assert not value(admin, "SELECT attnotnull FROM pg_attribute WHERE attrelid = 'notes'::regclass AND attname = 'kind'")
    not_valid = "SELECT array_agg(conname::text) FROM pg_constraint WHERE NOT convalidated"
    wait_until(lambda: value(admin, not_valid) == ["lines_total_fkey"], "the orphans are found", timeout_s=60)
    wait_until(lambda: "public.once" in str(first.alarms()), "an alarm names the index with duplicates")
    client = europe.connect()
    assert value(client, "SELECT array_agg(indexrelid::regclass::text) FROM pg_index WHERE indcheckxmin") == ["once"]
    assert value(client, f"SELECT count(*) FROM orders WHERE id = 1 AND crdb_region = '{EU}'") == 1
    assert client.execute("SELECT id::text, note, at > 0 FROM orders").fetchall() == [("1.0", "a", True)]
    with pytest.raises(psycopg.errors.UniqueViolation):
        client.execute("INSERT INTO lines VALUES (7, NULL)")
