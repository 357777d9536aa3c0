"""Restoring regions whose backups are from before and after a change of a table."""

import shutil
from pathlib import Path

import pytest
import redis
from harness import wait_until
from restoring import Node, Nodes, running_nodes, wait_agreeing


@pytest.fixture(scope="module")
def backups(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Between `earlier` and `later`, `papers` is widened from eu to both regions, and `bank` gets a home."""
    directory = tmp_path_factory.mktemp("changed")
    with running_nodes(directory) as nodes:
        us = nodes.init("us").start()
        eu = nodes.join(us, "eu").start()
        eu.cli("table", "create", "papers", "--placement", "eu")
        eu.cli("table", "create", "bank")
        wait_until(lambda: eu.redis.mset({"papers:old": 1, "bank:ann": 100}), "eu takes writes")
        wait_until(lambda: us.redis.get("bank:ann"), "us has the write")
        for region, node in (("us", us), ("eu", eu)):
            node.cli("backup", "--region", region, "--to", directory / f"earlier-{region}")
        us.cli("table", "alter", "bank", "--home", "us")
        us.cli("table", "alter", "papers", "--placement", "everywhere")
        wait_until(lambda: us.get("/v1/tables/papers")["policy"]["placement"] == "everywhere", "us stores the table")
        wait_until(lambda: us.redis.set("papers:new", 2), "us takes writes")
        wait_agreeing(us, eu)
        for region, node in (("us", us), ("eu", eu)):
            node.cli("backup", "--region", region, "--to", directory / f"later-{region}")
    return directory


def restore_both(nodes: Nodes, backups: Path, *names: str) -> tuple[Node, Node]:
    first = nodes.init(names[0].split("-")[1])
    first.restore("--from", backups / names[0])
    second = nodes.join(first.start(), names[1].split("-")[1])
    second.restore("--from", backups / names[1])
    second.spawn()
    return first, second


def assert_has_later_state(*nodes: Node) -> None:
    for node in nodes:
        wait_until(lambda it=node: it.redis.mget("papers:old", "papers:new") == ["1", "2"], "the node has all papers")
        assert "us" in str(node.get("/v1/tables/bank")["policy"]["writers"])
        pay = ("WITH", "ID", "pay", "DECRBY", "bank:ann", 30)
        assert wait_until(lambda it=node, pay=pay: it.redis.execute_command(*pay), "the table opens") == 70


@pytest.mark.short
def test_a_later_backup_brings_its_dials_and_records(nodes: Nodes, backups: Path) -> None:
    assert_has_later_state(*restore_both(nodes, backups, "earlier-eu", "later-us"))


def test_a_backup_that_lacks_a_table_of_its_region_is_rejected(nodes: Nodes, backups: Path) -> None:
    eu, us = restore_both(nodes, backups, "later-eu", "earlier-us")
    wait_until(lambda: "start it empty" in str(us.get("/v1/alarms")), "the catalogue rejects the backup")
    with pytest.raises(redis.RedisError, match="UNAVAILABLE"):
        us.redis.get("bank:ann")
    us.stop(is_crash=True)
    shutil.rmtree(us.data)
    assert_has_later_state(eu, us.start())


def test_a_running_region_gains_no_table_from_a_later_backup(nodes: Nodes, backups: Path) -> None:
    us, eu = restore_both(nodes, backups, "earlier-us", "later-eu")
    wait_until(lambda: "us has started without it" in str(eu.get("/v1/alarms")), "the catalogue rejects the backup")
    assert us.get("/v1/tables/papers")["policy"]["placement"] == ["eu"]


@pytest.mark.parametrize("order", [("earlier-eu", "later-us"), ("later-us", "earlier-eu")])
def test_a_table_that_was_dropped_between_the_backups_stays_dropped(nodes: Nodes, tmp_path: Path, order: tuple[str, str]) -> None:
    us = nodes.init("us").start()
    eu = nodes.join(us, "eu").start()
    eu.cli("table", "create", "papers", "--placement", "eu")
    wait_until(lambda: eu.redis.mset({"papers:old": 1, "papers:private": 1}), "eu takes writes")
    eu.cli("backup", "--region", "eu", "--to", tmp_path / "earlier-eu")
    eu.redis.delete("papers:private")
    us.cli("table", "alter", "papers", "--placement", "everywhere")
    wait_until(lambda: us.get("/v1/tables/papers")["policy"]["placement"] == "everywhere", "us stores the table")
    us.cli("table", "drop", "papers")
    wait_until(lambda: us.redis.set("papers:new", 2), "us takes writes")
    wait_agreeing(us, eu)
    us.cli("backup", "--region", "us", "--to", tmp_path / "later-us")

    restored = restore_both(nodes, tmp_path, *order)
    wait_agreeing(*restored)
    for node in restored:
        assert node.redis.mget("papers:old", "papers:new", "papers:private") == ["1", "2", None]
        assert [table["name"] for table in node.get("/v1/tables")["tables"]] == ["default"]


def test_a_table_that_has_moved_since_is_left_out_only_on_request(nodes: Nodes, tmp_path: Path) -> None:
    eu = nodes.init("eu").start()
    nodes.join(eu, "us").start()
    eu.cli("table", "create", "papers", "--placement", "eu")
    wait_until(lambda: eu.redis.set("papers:1", "signed"), "eu takes writes")
    eu.cli("backup", "--region", "eu", "--to", tmp_path / "backup")
    eu.cli("table", "alter", "papers", "--placement", "us")
    wait_until(lambda: eu.get("/v1/tables/papers")["policy"]["placement"] == ["us"], "the table has moved")
    eu.cli("backup", "--region", "eu", "--to", tmp_path / "backup")

    assert "--may-leave-out papers" in nodes.init("eu").refuses_restore("--from", tmp_path / "backup/0001")
    us = nodes.init("us")
    us.restore("--from", tmp_path / "backup/0001")
    assert us.start().redis.get("papers:1") == "signed"
