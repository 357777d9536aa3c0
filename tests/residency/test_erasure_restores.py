"""Restores from before an erasure: stored replies, and merges with backups from after it."""

import secrets
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from canaries import files_with_canaries
from harness import wait_until
from restoring import Node, Nodes, holds, lightcone, moment, utc, wait_agreeing

COUNT_AND_READ = "redis.call('incr', KEYS[1]) return redis.call('get', KEYS[2] or ARGV[1])"
TRANSFER = "redis.call('append', KEYS[1], '') return redis.call('incr', KEYS[2])"


class Person:
    """A record, and three requests with ids that use it."""

    def __init__(self, node: Node, table: str = "people") -> None:
        self.name, self.secret = secrets.token_hex(6), secrets.token_hex(6)
        self.key, self.counter = f"{table}:{self.name}", f"{table}:count"
        self.requests = [
            ("WITH", "ID", "declared", "EVAL", COUNT_AND_READ, 2, self.counter, self.key),
            ("WITH", "ID", "undeclared", "EVAL", COUNT_AND_READ, 1, self.counter, self.key),
            ("WITH", "ID", "transfer", "EVAL", TRANSFER, 2, self.key, self.counter),
        ]
        self.unrelated = ("WITH", "ID", "unrelated", "INCR", self.counter)
        wait_until(lambda: node.redis.set(self.key, self.secret), "the table accepts writes")
        assert self.replies(node) == [self.secret, self.secret, 3, 4]

    def replies(self, node: Node) -> list[object]:
        return [node.redis.execute_command(*request) for request in (*self.requests, self.unrelated)]

    def assert_erased(self, node: Node) -> None:
        assert files_with_canaries(node.data, self.secret) + files_with_canaries(node.data, self.name) == []
        assert wait_until(lambda: node.redis.execute_command(*self.unrelated), "the table accepts writes") == 4
        for request in self.requests:
            with pytest.raises(redis.ResponseError, match="an erasure has removed its reply"):
                node.redis.execute_command(*request)
        assert node.redis.mget(self.key, self.counter) == [None, "4"]


def two_regions(nodes: Nodes) -> tuple[Node, Node]:
    us = nodes.init("us-east").start()
    return us, nodes.join(us, "eu-west").start()


def back_up(node: Node, directory: Path) -> None:
    node.cli("backup", "--region", node.region, "--to", directory / node.region)


def restore_both(nodes: Nodes, directory: Path, *old: Node) -> tuple[Node, Node]:
    for node in old:
        node.stop(is_crash=True)
    first = nodes.init(old[0].region)
    first.restore("--from", directory / first.region)
    second = nodes.join(first.start(), old[1].region)
    second.restore("--from", directory / second.region)
    return first, second.start()


@pytest.mark.parametrize("source", [pytest.param("backup", marks=pytest.mark.short), "archive"])
def test_a_retry_after_a_restore_shows_no_erased_value_and_is_not_executed(nodes: Nodes, tmp_path: Path, source: str) -> None:
    (tmp_path / "archive").mkdir()
    old = nodes.init("us-east").archive_to(url=tmp_path / "archive", location="us-east").start()
    old.wait_archived()
    person, before = Person(old), moment()
    back_up(old, tmp_path)
    old.cli("erase", person.key, "--backups", tmp_path / "us-east")
    old.wait_archived()
    old.stop()
    new = nodes.init("us-east")
    new.restore("--from", *([tmp_path / "us-east"] if source == "backup" else [tmp_path / "archive", "--to-time", utc(before)]))
    person.assert_erased(new.start())


@pytest.mark.parametrize("is_listed", [True, False])
@pytest.mark.parametrize("first", ["earlier", "later"])
def test_backups_from_before_and_after_an_erasure_merge_and_are_purged(
    nodes: Nodes, tmp_path: Path, first: str, is_listed: bool
) -> None:
    us, eu = two_regions(nodes)
    us.cli("table", "create", "people", "--home", "us-east")
    person = Person(us)
    wait_agreeing(us, eu)
    back_up(eu, tmp_path)
    us.cli("erase", person.key, *(["--backups", tmp_path / "eu-west"] if is_listed else []))
    back_up(us, tmp_path)
    restored = restore_both(nodes, tmp_path, *((eu, us) if first == "earlier" else (us, eu)))
    wait_until(lambda: {it["state"] for it in restored[0].get("/v1/erasures")["erasures"]} == {"purged"}, "a purge", timeout_s=90)
    wait_agreeing(*restored)
    for node in restored:
        person.assert_erased(node)


@pytest.mark.short
def test_a_region_serves_no_client_until_it_has_merged_a_later_backup(nodes: Nodes, tmp_path: Path) -> None:
    us, eu = two_regions(nodes)
    count = ("WITH", "ID", "once", "INCR", "count")
    us.redis.set("ann", "private")
    wait_agreeing(us, eu)
    back_up(eu, tmp_path)
    assert (us.redis.incr("count"), us.redis.execute_command(*count)) == (1, 2)
    us.cli("erase", "ann")
    back_up(us, tmp_path)
    later = nodes.init("us-east")
    later.restore("--from", tmp_path / "us-east")
    earlier = nodes.join(later.start(), "eu-west")
    earlier.restore("--from", tmp_path / "eu-west")
    earlier.spawn()
    with ThreadPoolExecutor() as threads:
        read = threads.submit(wait_until, lambda: [earlier.redis.get("ann")], "the first read")
        assert wait_until(lambda: earlier.redis.execute_command(*count), "the first retry") == 2
        assert read.result() == [None]


def test_a_waiting_table_refuses_reads_once_the_backups_differ(nodes: Nodes, tmp_path: Path) -> None:
    us, eu = two_regions(nodes)
    nodes.join(us, "ap-northeast").start()
    us.cli("table", "create", "people", "--home", "us-east")
    back_up(eu, tmp_path)
    wait_until(lambda: us.redis.set("people:ann", "private"), "the table accepts writes")
    back_up(us, tmp_path)
    us, eu = restore_both(nodes, tmp_path, us, eu)
    read = ("WITH", "READ", "eventual", "GET", "people:ann")
    with pytest.raises(redis.RedisError, match="region remove.*ap-northeast"):
        eu.redis.execute_command(*read)
    us.cli("region", "remove", "ap-northeast")
    assert wait_until(lambda: eu.redis.execute_command(*read), "the table opens") == "private"


def test_backups_of_one_moment_agree_although_only_one_region_knows_an_erasure(nodes: Nodes, tmp_path: Path) -> None:
    us, eu = two_regions(nodes)
    eu.cli("table", "create", "local", "--placement", "eu-west")
    erased, kept = Person(eu, "local"), Person(eu)
    wait_agreeing(us, eu)
    for node in (us, eu):
        back_up(node, tmp_path)
    eu.cli("erase", erased.key, "--backups", tmp_path / "eu-west")
    us, eu = restore_both(nodes, tmp_path, us, eu)
    erased.assert_erased(eu)
    assert kept.replies(eu) == kept.replies(us) == [kept.secret, kept.secret, 3, 4]


def test_a_purge_waits_for_a_node_that_joined_after_the_deletion(nodes: Nodes) -> None:
    first, secret = nodes.init("us-east").start(), secrets.token_hex(8)
    first.redis.set("ann", secret)
    first.cli("erase", "ann")
    others = [nodes.join(first, region).start() for region in ("eu-west", "ap-south")]
    wait_agreeing(first, *others)
    wait_until(lambda: len(first.get("/status")["control_plane"]["voters"]) == 3, "three nodes vote")
    others[0].stop()
    assert holds(others[0].data, secret)
    pending = lightcone("erase", "purge", "--at", first.url)
    assert pending.returncode == 1 and "unreachable" in pending.stderr
    others[0].start().cli("erase", "purge")
    for node in nodes.all:
        node.stop()
        assert not holds(node.data, secret)
