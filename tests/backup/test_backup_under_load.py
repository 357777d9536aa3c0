"""A region is backed up while three regions write, and a cluster of other regions is restored from the chain of backups."""

import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from backups import back_up, refused_restore, restore, without_data
from harness import wait_until
from harness.contents import contents
from harness.servers import Server, Servers, running_servers, storage_sizes
from writers import Writers

pytestmark = pytest.mark.short


@dataclass
class Chain:
    """A full backup and two increments."""

    directory: Path
    names: list[str]
    # The digest, key count and version vector after the last increment.
    end: dict[str, Any]


@pytest.fixture(scope="module")
def node(source: Servers) -> Server:
    """The node that is backed up. It has enough records for a throttled backup to last a while."""
    with Writers(source.nodes, seed=1) as writers:
        writers.wait_for_more(3000)
    return source.nodes[1]


@pytest.fixture(scope="module")
def chain(source: Servers, node: Server, tmp_path_factory: pytest.TempPathFactory) -> Chain:
    directory = tmp_path_factory.mktemp("chain") / "backups"
    with Writers(source.nodes, seed=2) as writers:
        writers.wait_for_more(20)
        full = back_up(node, directory, "--limit-mb-per-s", "0.5")
        # A full backup's entries are the writes that the node applied while it sent the rows.
        assert full["kind"] == "full" and full["entries"] > 0
        writers.wait_for_more(200)
        second = back_up(node, directory, "--incremental")
        assert second["kind"] == "increment"
    source.wait_converged()
    last = back_up(node, directory, "--incremental")
    names = [Path(backup["dir"]).name for backup in (full, second, last)]
    assert last["kind"] == "increment" and [second["parent"]["name"], last["parent"]["name"]] == names[:2]
    assert records(last["end"]) == records(node.status())
    return Chain(directory, names, last["end"])


@pytest.fixture
def empty(node: Server, tmp_path: Path) -> Server:
    return without_data(node, tmp_path / "node")


def records(state: dict[str, Any]) -> tuple[str, int]:
    return state["digest"], state["keys"]


def test_a_killed_backup_is_not_restored_and_is_replaced(node: Server, empty: Server, tmp_path: Path) -> None:
    backups, backup = tmp_path / "backups", ("backup", "--region", node.region, "--to")
    command = [node.program, *backup, backups, "--at", node.url, "--limit-mb-per-s", "0.1"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: any(backups.glob("*.draft/data-*")), "the backup has begun")
        finally:
            process.kill()
    assert [path.name for path in backups.iterdir()] == ["0001.draft"]
    assert "no complete backup" in refused_restore(empty, backups)[1]
    elsewhere = node.run(*backup, str(tmp_path / "elsewhere"))
    assert elsewhere.returncode != 0 and "is in progress" in elsewhere.stderr
    back_up(node, backups)
    assert [path.name for path in backups.iterdir()] == ["0001"]


def test_a_node_backs_up_only_its_own_region(node: Server, tmp_path: Path) -> None:
    done = node.run("backup", "--region", "mars", "--to", str(tmp_path / "mars"))
    assert done.returncode != 0 and "is a node of eu-west" in done.stderr


@pytest.mark.parametrize("number", range(3))
def test_a_corrupt_file_is_named(chain: Chain, empty: Server, tmp_path: Path, number: int) -> None:
    backups, name = shutil.copytree(chain.directory, tmp_path / "backups"), chain.names[number]
    file = max((backups / name).glob("data-*"))
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1 << number
    file.write_bytes(content)
    assert f"{name}/{file.name} is corrupt: the record at byte" in refused_restore(empty, backups)[1]


def test_a_chain_with_a_gap_is_refused(chain: Chain, empty: Server, tmp_path: Path) -> None:
    backups = shutil.copytree(chain.directory, tmp_path / "backups")
    shutil.rmtree(backups / chain.names[1])
    refused_restore(empty, backups)


def test_a_directory_in_use_is_left_alone(chain: Chain, empty: Server) -> None:
    empty.data.mkdir()
    (empty.data / "precious").write_text("mine")
    assert "is not empty" in refused_restore(empty, chain.directory)[1]


def test_a_cluster_of_other_regions_is_restored_and_continues(chain: Chain, node: Server, tmp_path: Path) -> None:
    with running_servers(tmp_path) as new:
        new.create_dev_cluster(["sa-east", "uk-south"])
        new.set("storage", **storage_sizes(1, 1, 1))
        for each in new.nodes:
            shutil.rmtree(each.data)
            restored = restore(each, chain.directory)
            assert (records(restored), restored["vector"]) == (records(chain.end), chain.end["vector"])
            assert restored["incarnation"] == 1
        new.start()
        wanted, first = contents(node.redis()), new.nodes[0]
        for each in new.nodes:
            status = each.status()
            assert records(status) == records(chain.end) and not status["trouble"]
            assert contents(each.redis()) == wanted
        tables = first.cli("table", "list")
        assert "cart" in tables and "secret" in tables
        assert "siblings" in first.cli("table", "show", "cart")

        with Writers(new.nodes, seed=3) as writers:
            writers.wait_for_more(200)
        new.wait_converged()
        for each in new.nodes:
            assert each.status()["counters"]["alarms"] == 0
            assert_accepts_its_session(each)
        first.kill()
        first.start()
        new.wait_converged()

        # A region that joins now starts from the same backup, and gets the later writes from its peers.
        later = new.create("fr-central", inviter=first)
        restore(later, chain.directory)
        later.start()
        new.wait_converged()


def assert_accepts_its_session(node: Server) -> None:
    """A session token names every replica that has written, also those of the former cluster."""
    token = node.http("POST", "/v1/sessions")[1]["session"]
    _, answer = node.http("GET", "/v1/tables/default/records/none", {"Lightcone-Session": token})
    assert answer["code"] == "no_such_record"
