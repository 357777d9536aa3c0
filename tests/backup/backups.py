"""Taking and restoring backups, and nodes to restore them into."""

import json
import shutil
from pathlib import Path
from typing import Any

from harness.servers import Server

# The value of the keys that only us-east may store.
MARK = "zq7-nowhere-else-8xk"


def back_up(node: Server, to: Path, *options: str) -> dict[str, Any]:
    return json.loads(node.cli("backup", "--region", node.region, "--to", str(to), "--json", *options))


def restore(node: Server, backups: Path, *options: str) -> dict[str, Any]:
    done = node.run_offline("restore", "--from", backups, "--json", *options)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def refused_restore(node: Server, backups: Path, *options: str) -> tuple[int, str]:
    """Returns the exit code and the error of a restore that must fail and leave nothing behind."""
    before = sorted(node.directory.rglob("*"))
    done = node.run_offline("restore", "--from", backups, "--json", *options)
    assert done.returncode != 0, done.stdout
    assert sorted(node.directory.rglob("*")) == before, done.stderr
    return done.returncode, done.stderr


def without_data(node: Server, directory: Path) -> Server:
    """A copy of a node's configuration, which is never started."""
    shutil.copytree(node.directory, directory, ignore=shutil.ignore_patterns("data", "*.log"))
    (directory / "node.toml").write_text(node.config.read_text().replace(str(node.data), str(directory / "data")))
    return Server(node.program, directory, node.port, node.region)
