"""Encrypted records in a bucket."""

import json
import secrets
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import Node, wait_until
from nodes import (
    check,
    configure,
    fill,
    refusal,
    region_key,
    restart,
    traces,
    value,
    wait_equal,
)
from seaweedfs import SeaweedFs


def wait_encrypted(node: Node) -> None:
    def state() -> str:
        return json.loads(node.run("encryption", "status", "--json").stdout)["state"]

    wait_until(lambda: state() == "encrypted", "all data has the current key", timeout_s=240)


@pytest.mark.short
def test_no_plaintext_is_stored_and_a_corrupt_cache_is_fetched_again(node: Node, s3: SeaweedFs, prefix: str, tmp_path: Path) -> None:
    key = region_key(tmp_path / "key")
    configure(node, encryption=key)
    node.start()
    # Large enough for an upload in parts.
    fill(node, 120, 100_000)
    configure(node, encryption=key, bucket=s3.settings(prefix))
    restart(node)
    assert s3.stored_bytes(prefix) > 12e6 and traces(node, s3, prefix, "key:1", value(7, 40)) == []
    node.stop()
    parts = list(node.directory.rglob("_part*"))
    assert parts and not list(node.directory.rglob("records-encrypted"))
    for part in parts:
        part.write_bytes(bytes(part.stat().st_size))
    node.start()
    check(node, range(0, 120, 7), 100_000)
    node.stop()
    configure(node, bucket=s3.settings(prefix))
    assert "no [encryption]" in refusal(node)


def test_a_plaintext_prefix_is_neither_converted_nor_cloned(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path
) -> None:
    plain, key = new_node(), region_key(tmp_path / "key")
    configure(plain, bucket=s3.settings(f"{prefix}/plain"))
    plain.start()
    clone = new_node("us-east", plain)
    configure(clone, encryption=key, bucket={**s3.settings(f"{prefix}/clone"), "clone_from": f"s3://records/{prefix}/plain"})
    assert "it is not encrypted" in refusal(clone)
    plain.stop()
    configure(plain, encryption=key, bucket=s3.settings(f"{prefix}/plain"))
    assert "cannot be converted" in refusal(plain)


def test_a_clone_outlives_the_keys_and_the_prefix_of_its_source(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path
) -> None:
    source, key = new_node(), region_key(tmp_path / "key")
    configure(source, encryption=key, bucket=s3.settings(f"{prefix}/source"))
    source.start()
    fill(source, 500)
    restart(source)
    clone = new_node("us-east", source)
    bucket = {**s3.settings(f"{prefix}/clone"), "clone_from": f"s3://records/{prefix}/source", "disk_cache_bytes": 0}
    configure(clone, encryption=region_key(tmp_path / "other"), bucket=bucket)
    assert "wrong key" in refusal(clone)
    configure(clone, encryption=key, bucket=bucket)
    clone.start()
    assert source.run("encryption", "rotate", "--data").returncode == 0
    wait_encrypted(source)
    wait_encrypted(clone)
    wait_equal(source, clone)
    objects = [body for name, body in s3.contents(f"{prefix}/source").items() if name.split("/")[-2] not in ("source", "gc", "wal")]
    assert {body[:12] for body in objects} == {b"LCCRYPT\n\2\0\0\0"}
    source.stop()
    delete = [source.program, "bucket", "delete", f"s3://records/{prefix}/source", "--config", clone.config, "--yes"]
    subprocess.run(delete, timeout=120, check=True)
    assert s3.objects(f"{prefix}/source") == set()
    published = s3.request("GET", f"/{prefix}/clone/keys")
    (tmp_path / "key").write_text(secrets.token_hex(32))
    assert clone.run("encryption", "rotate").returncode == 0
    wait_until(lambda: s3.request("GET", f"/{prefix}/clone/keys") != published, "the prefix has the new keys")
    restart(clone)
    check(clone, range(500))
