"""Backups and archives bring back the users and the audit log's settings. Users and restrictions stay the latest."""

from pathlib import Path

import pytest
import redis
from encryption import KeyFile
from harness import wait_until
from restoring import Node, Nodes, holds, lightcone, moment, utc


def signed_in(node: Node, name: str) -> redis.Redis:
    return redis.Redis(port=node.port, username=name, password=name, decode_responses=True, retry=None)


def names(node: Node) -> set[str]:
    return {user["name"] for user in node.get("/v1/users")["users"]}


def test_restored_records_are_never_open_to_the_default_user(nodes: Nodes, tmp_path: Path) -> None:
    key, backups, old = (KeyFile(tmp_path / "region.key"), tmp_path / "backups", nodes.init("us-east"))
    old.config.write_text(old.config.read_text() + key.section)
    old.start().redis.set("people:1", "Ann")
    old.cli("audit", "enable", "--retain-days", "77")
    old.cli("role", "set", "support", "+@read ~people:* region:us-east")
    old.cli("user", "set", "ann", "on >ann role:support")
    # These rules do not fit into one command of the catalogue.
    for number in range(25):
        old.cli("user", "set", f"app{number}", f"on ~{'x' * 7000}")
    old.cli("user", "set", "default", "off")
    old.cli("backup", "--region", "us-east", "--to", backups, "--token-file", old.data / "operator.token")
    assert all(b"role:support" not in path.read_bytes() for path in (backups / "0001").iterdir())

    new = nodes.init("us-west")
    new.config.write_text(new.config.read_text() + key.section)
    file = backups / "0001" / "users"
    file.write_bytes((content := file.read_bytes())[:-1])
    assert "users is corrupt" in new.refuses_restore("--from", backups, "--in-place-of", "us-east")
    file.write_bytes(content)
    new.restore("--from", backups, "--in-place-of", "us-east")
    new.spawn()

    def is_refused() -> bool:
        with pytest.raises((redis.AuthenticationError, redis.ConnectionError)) as error:
            new.redis.get("people:1")
        return error.type is redis.AuthenticationError

    wait_until(is_refused, "the node listens")
    assert wait_until(lambda: signed_in(new, "ann").get("people:1"), "ann reads") == "Ann"
    wait_until(lambda: new.get("/status")["takes_writes"], "the catalogue has the backup's users")
    assert names(new) == names(old) and new.get("/v1/audit") == old.get("/v1/audit")


def test_no_restore_undoes_a_revocation(nodes: Nodes, tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    archive.mkdir()
    old = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    for name in ("ann", "bob", "eva"):
        old.cli("user", "set", name, f"on >{name} +@all ~*")
    old.wait_archived()
    old.redis.set("a", 1)
    before = moment()
    old.cli("user", "delete", "bob")
    old.wait_archived()
    old.stop()
    first = nodes.init("us-east")
    first.restore("--from", archive, "--to-time", utc(before))
    assert names(first.start()) == {"default", "ann", "eva"}
    first.cli("user", "delete", "eva")
    second = nodes.join(first, "eu-west")
    second.restore("--from", archive, "--to-time", utc(before), "--source-region", "us-east")
    assert names(second.start()) == names(first) == {"default", "ann"}
    assert signed_in(second, "ann").get("a") == "1"


@pytest.mark.parametrize("kind", ["archive", "backups"])
def test_no_restore_lifts_a_restriction_unless_it_is_asked_to(nodes: Nodes, tmp_path: Path, kind: str) -> None:
    archive, backups, secret = tmp_path / "archive", tmp_path / "backups", "papers:zq7-only-in-the-eu"
    archive.mkdir()
    us = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    eu = nodes.join(us, "eu-west", "--jurisdictions", "eu").start()
    us.cli("table", "create", "papers")
    us.cli("user", "set", "bob", "on >bob +@all ~*")
    us.wait_archived()
    us.redis.set(secret, "signed")
    us.cli("backup", "--region", "us-east", "--to", backups)
    before = us.archived_moment()
    us.cli("table", "alter", "papers", "--within", "eu", "--placement", "eu-west")
    us.cli("user", "delete", "bob")
    wait_until(lambda: lightcone("backup", "--region", "us-east", "--to", backups, "--at", us.url).returncode == 0, "a backup")
    us.wait_archived()
    us.stop()
    eu.stop()
    source = ("--from", archive, "--to-time", utc(before)) if kind == "archive" else ("--from", backups / "0001")

    new_us = nodes.init("us-east")
    assert new_us.restore(*source)["restrictions_kept"] == ["papers"]
    assert new_us.start().get("/v1/tables/papers")["policy"]["within"] == "eu"
    assert names(new_us) == {"default"} and not holds(new_us.directory, secret)
    new_eu = nodes.join(new_us, "eu-west", "--jurisdictions", "eu")
    new_eu.restore(*source, *(["--source-region", "us-east"] if kind == "archive" else []))
    assert new_eu.start().redis.get(secret) == "signed"

    earlier = nodes.init("us-east")
    assert earlier.restore(*source, "--roll-back", "restrictions,users")["restrictions_kept"] == []
    assert names(earlier.start()) == {"default", "bob"} and earlier.redis.get(secret) == "signed"


def test_a_revocation_in_a_restored_cluster_applies_to_its_predecessor(nodes: Nodes, tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    archive.mkdir()
    first = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    first.cli("user", "set", "bob", "on >bob +@all ~*")
    first.wait_archived(1)
    before = first.archived_moment()
    first.stop()
    second = nodes.init("us-east").archive_to(url=archive, location="us-east")
    second.restore()
    second.start().cli("user", "delete", "bob")
    second.wait_archived()
    second.stop()
    unrelated = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    unrelated.cli("user", "set", "eva", "on >eva +@all ~*")
    unrelated.wait_archived()
    third = nodes.init("us-east")
    third.restore("--from", archive, "--to-time", utc(before))
    assert names(third.start()) == {"default"}


def test_two_jurisdictions_are_restored_from_one_archive_with_their_own_keys(nodes: Nodes, tmp_path: Path) -> None:
    archive, keys = tmp_path / "archive", {name: KeyFile(tmp_path / f"{name}.key") for name in ("eu", "us")}
    archive.mkdir()

    def create(name: str, inviter: Node | None = None) -> Node:
        options = ("--jurisdictions", name)
        node = nodes.join(inviter, f"{name}-1", *options) if inviter else nodes.init(f"{name}-1", *options)
        node.config.write_text(node.config.read_text() + keys[name].section)
        return node

    old = {"eu": create("eu").archive_to(url=archive, location="eu-1").start()}
    old["us"] = create("us", old["eu"]).archive_to(url=archive, location="us-1").start()
    for name, node in old.items():
        node.cli("table", "create", name, "--within", name)
        wait_until(lambda node=node, name=name: node.redis.set(f"{name}:1", name), "the table takes writes")
        node.wait_archived()
    old["eu"].stop()
    old["us"].stop()
    first = create("eu")
    first.restore("--from", archive)
    second = create("us", first.start())
    second.restore("--from", archive)
    second.start()
    for name, node in (("eu", first), ("us", second)):
        assert wait_until(lambda node=node, name=name: node.redis.get(f"{name}:1"), "the record") == name
