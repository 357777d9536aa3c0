"""A remote region that joins a restored cluster."""

from pathlib import Path

from harness import Node, wait_until
from restoring import must
from sites import Sites, export, load


def test_the_writes_of_a_remote_region_are_not_taken_for_restored_ones(sites: Sites, tmp_path: Path) -> None:
    first = sites.node("earth")
    second = sites.node("earth", first)
    wait_until(lambda: second.redis().set("old", "by the second node"), "the second node accepts writes")
    must("backup", "--region", "earth", "--to", tmp_path / "backups", "--at", second.url)
    sites.stop()

    earth = Node(sites.program, tmp_path / "restored", sites.base_port + 200, "earth", keys="active-active")
    must("restore", "--config", earth.config, "--from", tmp_path / "backups")
    sites.running.append(earth)
    earth.start()
    wait_until(lambda: earth.redis().set("new", "on earth"), "the restored node accepts writes")
    mars = sites.node("mars", earth, remote=True)
    load(mars, export(earth, "mars", "--full"))
    wait_until(lambda: mars.redis().set("log", "on mars"), "the remote node accepts writes")

    assert load(earth, export(mars, "earth"))[0]["digests_agree"] is True
    assert earth.redis().mget("old", "log") == ["by the second node", "on mars"]
