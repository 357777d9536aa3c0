"""Runs the example on each page of docs/drivers, on a dev cluster with other ports.

A block whose fence names a file is saved under that name. The block `sh driver` must succeed, and print the block `text`."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness import running_cluster
from harness.ports import port_block

ROOT = Path(__file__).parents[2]
PAGES = [page for page in sorted((ROOT / "docs/drivers").glob("*.md")) if "```sh driver" in page.read_text()]
BLOCK = re.compile(r"^```(\w+) ?(\S*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.fixture(scope="module")
def ports(tmp_path_factory):
    """The ports that stand for those of the manual."""
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster, port_block() as free:
        us, eu = "us-east", "eu-west"
        yield {"9001": cluster.sql_port(us), "9002": cluster.sql_port(eu), "7001": cluster.resp_port(us), "6432": free}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_the_example_runs(page, ports, tmp_path):
    text = re.sub("|".join(ports), lambda port: str(ports[port[0]]), page.read_text())
    # Debian has only pgx 4. PgBouncer refuses to run as root.
    text = text.replace("pgx/v5", "pgx/v4")
    if os.geteuid() == 0:
        text = text.replace("pgbouncer pgbouncer.ini", "pgbouncer --user nobody pgbouncer.ini")
    blocks = {name or language: body for language, name, body in BLOCK.findall(text)}
    for name in filter(lambda name: "." in name, blocks):
        (tmp_path / name).write_text(blocks[name])
    (tmp_path / "node_modules").symlink_to(Path(os.environ["LIGHTCONE_NODE_MODULES"]) / "node_modules")
    go = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": str(ROOT / "target/go-cache")}
    environment = os.environ | go | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin"}
    command = ["timeout", "300", "bash", "-ec", blocks["driver"]]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout == blocks.get("text", done.stdout)
