"""`lightcone bucket delete`."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import Node
from nodes import check, configure, fill
from seaweedfs import SeaweedFs


def delete(program: Path, config: Path, prefix: str, *options: str) -> subprocess.CompletedProcess[str]:
    command = [program, "bucket", "delete", f"s3://records/{prefix}", "--config", config, *options]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@pytest.fixture
def cloned(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> tuple[Node, Node]:
    """A running node and its stopped clone."""
    source = new_node(keys="active-active")
    configure(source, bucket=s3.settings(f"{prefix}/source"))
    source.start()
    fill(source, 50)
    source.stop()
    source.start()
    clone = new_node("us-east", source)
    configure(clone, bucket={**s3.settings(f"{prefix}/clone"), "clone_from": f"s3://records/{prefix}/source"})
    clone.start()
    clone.stop()
    return source, clone


@pytest.mark.short
def test_deleting_a_clone_releases_its_source(cloned: tuple[Node, Node], program: Path, s3: SeaweedFs, prefix: str) -> None:
    source, clone = cloned
    before = s3.objects(f"{prefix}/clone")
    assert "still used by clones (1)" in delete(program, clone.config, f"{prefix}/source", "--yes").stderr
    assert "this node uses the prefix" in delete(program, clone.config, f"{prefix}/clone", "--yes").stderr
    assert "not the prefix of a node" in delete(program, clone.config, prefix, "--yes").stderr
    shown = delete(program, source.config, f"{prefix}/clone").stdout
    assert "node 2 of cluster shop" in shown and f"a clone of s3://records/{prefix}/source" in shown
    assert s3.objects(f"{prefix}/clone") == before
    assert delete(program, source.config, f"{prefix}/clone", "--yes").returncode == 0
    check(source, range(50))
    source.stop()
    assert delete(program, clone.config, f"{prefix}/source", "--yes").returncode == 0
    assert s3.objects(prefix) == set()


def test_foreign_objects_stay_and_a_lost_clone_can_be_ignored(
    cloned: tuple[Node, Node], program: Path, s3: SeaweedFs, prefix: str
) -> None:
    source, clone = cloned
    source.stop()
    assert s3.request("PUT", f"/{prefix}/clone/photos/cat", "x")[0] == 200
    assert "photos, which does not belong" in delete(program, source.config, f"{prefix}/clone", "--yes").stderr
    for name in s3.objects(f"{prefix}/clone"):
        s3.request("DELETE", f"/{name}")
    assert delete(program, clone.config, f"{prefix}/source", "--yes", "--ignore-clones").returncode == 0
    assert s3.objects(prefix) == set()
