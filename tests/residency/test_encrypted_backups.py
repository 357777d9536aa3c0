"""Encrypted backups and archives, and `backup retire`."""

import json
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from canaries import MARKER, files_with_canaries
from encryption import KeyFile, encrypted_bytes_of, set_section
from harness import Node, wait_until
from restoring import archive_section, lightcone, moment, must, utc


def backup(node: Node, to: Path, *options: str) -> dict:
    return json.loads(must("backup", "--region", "us-east", "--to", to, "--at", node.url, "--json", *options))


def restore_error(node: Node, source: Path, *options: object) -> str:
    done = lightcone("restore", "--config", node.config, "--from", source, *options)
    assert done.returncode != 0 and not list(node.directory.glob("data*/records*")), done.stdout
    return done.stderr


@pytest.mark.parametrize("is_node_encrypted", [True, False])
def test_a_retired_chain_is_unreadable_in_every_copy(
    new_node: Callable[..., Node], tmp_path: Path, is_node_encrypted: bool
) -> None:
    encryption = KeyFile(tmp_path / "region.key").section if is_node_encrypted else ""
    node, target, backups, keys = (new_node(), new_node(), tmp_path / "backups", ("--keys", str(tmp_path / "keys")))
    for each in (node, target):
        set_section(each, encryption)
    node.start()
    node.redis().set(f"{MARKER}:1", MARKER)
    first = backup(node, backups, *keys)
    node.redis().set(f"{MARKER}:2", MARKER)
    second = backup(node, backups, "--incremental", *keys)
    assert (second["kind"], second["key"]["chain"]) == ("increment", first["key"]["chain"])
    assert files_with_canaries(backups) == []
    copy = shutil.copytree(backups, tmp_path / "copy")
    assert json.loads(must("backup", "retire", *keys, "--older-than", "0s", "--json"))["retired"] == [], "the newest"

    between = utc(moment())
    backup(node, backups, *keys)
    assert json.loads(must("backup", "retire", *keys, "--json"))["retired"] == [], "not 30 days old"
    assert "would be retired" in must("backup", "retire", *keys, "--started-before", between, "--dry-run")
    must("restore", "--config", target.config, "--from", copy, *keys)
    assert not is_node_encrypted or files_with_canaries(target.directory) == []
    target.start()
    assert target.redis().mget(f"{MARKER}:1", f"{MARKER}:2") == [MARKER, MARKER]

    retired = json.loads(must("backup", "retire", *keys, "--started-before", between, "--json"))["retired"]
    assert [(it["id"], it["backups"]) for it in retired] == [(first["key"]["chain"], 2)]
    late = new_node()
    set_section(late, encryption)
    assert "its chain was retired" in restore_error(late, copy, *keys)
    must("restore", "--config", late.config, "--from", backups, *keys)
    assert "retired" in backup(node, copy, "--incremental", *keys)["why_full"]


def test_a_backup_needs_its_region_key_and_detects_changes(new_node: Callable[..., Node], tmp_path: Path) -> None:
    node, target, backups, key = (new_node(), new_node(), tmp_path / "backups", KeyFile(tmp_path / "us.key"))
    set_section(node, key.section)
    node.start()
    for table in ("kept", "dropped"):
        must("table", "create", table, "--at", node.url)
        node.redis().set(f"{table}:1", MARKER)
    backup(node, backups)
    assert "wrong key" in restore_error(target, backups)
    set_section(target, KeyFile(tmp_path / "new.key").section)
    assert "wrong key" in restore_error(target, backups)

    changed = shutil.copytree(backups, tmp_path / "changed")
    content = bytearray((changed / "0001/data-00001.lcb").read_bytes())
    content[-30] ^= 1
    (changed / "0001/data-00001.lcb").write_bytes(content)
    assert "is corrupt" in restore_error(target, changed, "--key-config", node.config)

    options = ("--key-config", node.config, "--table", "kept")
    must("restore", "--config", target.config, "--from", backups / "0001", *options)
    target.start()
    assert target.redis().keys() == ["kept:1"] and files_with_canaries(tmp_path) == []


def test_a_later_backup_that_cannot_be_read_stops_a_restore(new_node: Callable[..., Node], tmp_path: Path) -> None:
    node, target, backups = new_node(), new_node(), tmp_path / "backups"
    node.start()
    for _ in range(3):
        backup(node, backups)
    for number in ("0001", "0003"):
        (backups / number / "manifest.json").write_text("{")
    error = restore_error(target, backups / "0002")
    assert "0003" in error and "0001" not in error and "--ignore-unreadable" in error
    must("restore", "--config", target.config, "--from", backups / "0002", "--ignore-unreadable")


def test_an_archive_is_encrypted_across_a_restart_and_a_rotation(new_node: Callable[..., Node], tmp_path: Path) -> None:
    node, target, archive, key = (new_node(), new_node(), tmp_path / "archive", KeyFile(tmp_path / "region.key"))
    archive.mkdir()
    node.configure(archive_section(url=archive, location="us-east"))
    set_section(node, key.section)
    node.start()
    node.redis().set("before", MARKER)
    wait_until(lambda: node.http("GET", "/status")[1]["archive"]["lag_ms"] is not None, "there is a snapshot")
    node.stop()
    node.start()
    key.keys.insert(0, "ab" * 32)
    key.save()
    must("keys", "rotate", "--at", node.url)
    node.redis().set("after", MARKER)
    written = time.monotonic()

    def is_archived() -> bool:
        age_ms = (time.monotonic() - written) * 1000
        lag_ms = node.http("GET", "/status")[1]["archive"]["lag_ms"]
        return lag_ms is not None and lag_ms < age_ms

    wait_until(is_archived, "the archive has the write")
    node.stop()
    objects = [path for path in archive.glob("*/**/*") if path.is_file()]
    assert objects and all(path.read_bytes().startswith(b"LCAENC") for path in objects)
    assert len(json.loads(must("archive", "--config", node.config, "--json"))["timelines"]) == 1

    assert "wrong key" in restore_error(target, archive)
    set_section(target, key.section)
    must("restore", "--config", target.config, "--from", archive)
    target.start()
    assert target.redis().mget("before", "after") == [MARKER, MARKER] and files_with_canaries(tmp_path) == []


def test_an_erased_key_is_in_no_decrypted_file_and_is_gone_once_its_chain_is_retired(
    new_node: Callable[..., Node], tmp_path: Path
) -> None:
    node, target, backups, key = (new_node(), new_node(), tmp_path / "backups", KeyFile(tmp_path / "region.key"))
    for each in (node, target):
        set_section(each, key.section)
    node.start()
    node.redis().hset(f"person:{MARKER}", MARKER, MARKER)
    node.redis().set("other", "stays readable")
    backup(node, backups)
    assert MARKER.encode() in encrypted_bytes_of(node.directory / "data", key.path)

    options = ("--backups", backups, "--at", node.url, "--json")
    erasure = json.loads(must("erase", f"person:{MARKER}", "--now", *options))
    assert erasure["backups"][0]["readable"] == ["0001"]
    must("restore", "--config", target.config, "--from", backups)
    for each in (node, target):
        content = encrypted_bytes_of(each.directory / "data", key.path)
        assert MARKER.encode() not in content and b"stays readable" in content

    backup(node, backups)
    must("backup", "retire", "--from", backups, "--older-than", "0s")
    assert json.loads(must("erase", "status", erasure["id"], *options))["backups"][0]["readable"] == []
