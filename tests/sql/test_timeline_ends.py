"""An archive covers the time up to each event that ends its timeline."""

import time

import pytest
from harness import wait_until
from restoring import lightcone, moment, utc, wait_agreeing
from sessions import US, create_shop, serve_sql, value


@pytest.fixture
def archive(tmp_path):
    (tmp_path / "archive").mkdir()
    return tmp_path / "archive"


def restore_before(event, nodes, node, archive):
    """Restores a write just before the event. The archive is away meanwhile, so no regular upload can have it."""
    node.wait_archived()
    count = len(node.timelines())
    archive.rename(away := archive.with_name("away"))
    node.redis.set("key", "before")
    at = moment()
    node.redis.set("key", "after")
    event()
    away.rename(archive)
    wait_until(lambda: len(node.timelines()) > count, "a new timeline begins")
    new = nodes.init(US)
    new.restore("--from", archive, "--to-time", utc(at), "--wait-for", "none")
    assert new.start().redis.get("key") == "before"


def test_the_drop_of_a_restricted_database_is_undone_on_an_idle_node(nodes, archive):
    us = nodes.init(US).archive_to(url=archive, location=US)
    sql = serve_sql(us)
    nodes.join(us.start(), "eu-west").start()
    other = create_shop(sql, "other")
    with create_shop(sql) as client:
        for change in (f'SET PRIMARY REGION "{US}"', 'ADD REGION "eu-west"', 'ADD SUPER REGION eu VALUES "eu-west"'):
            client.execute(f"ALTER DATABASE shop {change}")
    wait_until(lambda: any(it["left_out"] for it in us.timelines()), "the archive lacks a partition")
    wait_until(lambda: time.time() * 1000 > us.timelines()[-1]["until_ms"] + 1500, "the node is idle")
    archive.rename(away := archive.with_name("away"))
    at = moment()
    other.execute("DROP DATABASE shop")
    wait_until(lambda: "sql@shop:" not in str(us.get("/v1/tables")), "the partitions are deleted")
    away.rename(archive)
    us.wait_archived()

    options = ("--from", archive, "--to-time", utc(at), "--wait-for", "none")
    new = nodes.init(US)
    sql = serve_sql(new)
    new.restore(*options)
    eu = nodes.join(new.start(), "eu-west")
    # Only eu-west had the restricted partition, and it kept no archive.
    (eu.directory / "tables-to-restore").unlink()
    eu.start()
    assert wait_until(lambda: value(sql.connect(dbname="shop"), "SELECT id FROM t"), "the database is back") == 1


def test_the_log_reaches_the_first_of_several_changes_of_placement(nodes, archive):
    def restrict():
        for table in ("papers", "cards"):
            node.cli("table", "create", table, "--placement", US)
            wait_until(lambda table=table: node.redis.set(f"{table}:1", 1), "a restricted write")

    node = nodes.init(US).archive_to(url=archive, location="offsite").start()
    restore_before(restrict, nodes, node, archive)
    end = utc(node.timelines()[0]["until_ms"])
    assert nodes.init(US).restore("--from", archive, "--to-time", end)["keys"] == 1


def test_the_log_reaches_a_split(nodes, archive):
    def shard(step):
        wait_until(lambda: lightcone("shard", step, "--at", node.url).returncode == 0, step)

    node = nodes.init(US).archive_to(url=archive, location=US).start()
    nodes.join(node, US).start()
    shard("enable")
    restore_before(lambda: shard("split"), nodes, node, archive)


def test_the_log_reaches_a_state_transfer(nodes, archive):
    us = nodes.init(US).archive_to(url=archive, location=US).start()
    eu = nodes.join(us, "eu-west").start()
    us.redis.set("shared", 1)
    wait_agreeing(us, eu)
    restore_before(lambda: us.cli("repair", "--from", "eu-west"), nodes, us, archive)
