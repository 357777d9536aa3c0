"""`lightcone erase` with records or an archive in a bucket."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from harness import Node, wait_until
from nodes import SMALL, check, configure, fill, restart, traces
from seaweedfs import SeaweedFs


def section(settings: dict[str, str]) -> str:
    return "[archive]\n" + "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())


def test_erase_reaches_an_archive_with_the_credentials_of_a_file(s3: SeaweedFs, prefix: str, node: Node, tmp_path: Path) -> None:
    access = s3.settings(prefix)
    node.configure(section({**access, "location": "us-east"}))
    node.start()
    url, config = access.pop("url"), tmp_path / "access.toml"
    config.write_text(section(access))
    node.redis().set("ann", "Dublin")
    name = json.loads(node.run("erase", "ann", "--json").stdout)["id"]
    assert "needs credentials" in node.run("erase", "status", name, "--backups", url).stderr
    options = ("--backups", url, "--config", str(config))
    wait_until(lambda: "restores leave the keys out" in node.run("erase", "status", name, *options).stdout, "the archive is read")
    node.redis().set("bob", "Cork")
    assert json.loads(node.run("erase", "bob", "--no-wait", "--json", *options).stdout)["backups"][0]["is_listed"]


def erase(node: Node, key: str, *options: str) -> Callable[[], Any]:
    """Returns a function for the erasure's status."""
    name = json.loads(node.run("erase", key, "--json", *options).stdout)["id"]
    return lambda: json.loads(node.run("erase", "status", name, "--json").stdout)


def test_a_purge_survives_a_crash_and_leaves_no_trace(node: Node, s3: SeaweedFs, prefix: str) -> None:
    configure(node, bucket=s3.settings(prefix), storage=SMALL)
    node.start()
    # The first and the last row of a file are also in the manifests.
    node.redis().zadd("ann-smith", {"Dublin": 1})
    fill(node, 6000)
    assert all(any(place in it for it in traces(node, s3, prefix, "Dublin")) for place in (".sst", ".manifest", "bucket-cache"))
    progress = erase(node, "ann-smith", "--now", "--no-wait")
    wait_until(lambda: "in the bucket" in str(progress()), "the purge has reached the bucket", timeout_s=120)
    node.process.kill()
    restart(node)
    wait_until(lambda: fill(node, 200) or progress()["state"] == "purged", "the purge ends under writes", timeout_s=240)
    assert traces(node, s3, prefix, "Dublin", "ann-smith") == []
    restart(node)
    check(node, range(6000))


@pytest.mark.parametrize("erases_first", [True, False])
def test_both_halves_of_a_split_purge_their_shared_files(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, erases_first: bool
) -> None:
    source = new_node(keys="active-active")
    configure(source, bucket=s3.settings(f"{prefix}/source"))
    source.start()
    source.redis().set("ann", "Dublin")
    fill(source, 200)
    restart(source)
    clone = new_node("us-east", source)
    configure(clone, bucket={**s3.settings(f"{prefix}/clone"), "clone_from": f"s3://records/{prefix}/source"})
    clone.start()
    progress = erase(source, "ann") if erases_first else None
    wait_until(lambda: source.run("shard", "enable").returncode == 0, "shards are enabled")
    wait_until(lambda: source.run("shard", "split").returncode == 0, "the shard is split", timeout_s=90)
    progress = progress or erase(source, "ann")
    assert traces(source, s3, prefix, "Dublin")
    wait_until(lambda: source.http("POST", "/v1/erasures/purge")[0] == 200, "the purge is due")
    wait_until(lambda: progress()["state"] == "purged", "both shards have purged", timeout_s=240)
    assert [it["state"] for it in progress()["nodes"]] == ["purged", "purged"]
    assert traces(source, s3, prefix, "Dublin") == traces(clone, s3, prefix, "Dublin") == []
    check(clone, range(200))
