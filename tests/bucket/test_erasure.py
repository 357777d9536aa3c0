"""`lightcone erase --backups` with an archive in a bucket."""

import json
from pathlib import Path

from harness import Node, wait_until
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
