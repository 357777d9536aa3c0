"""A table of one region is only in that region's backup, and is restored elsewhere only on request."""

from pathlib import Path

import pytest
from backups import MARK, back_up, refused_restore, restore, without_data
from harness.servers import Server, Servers
from restoring import holds

HOLDER, OTHER = "us-east", "eu-west"


@pytest.fixture(scope="module")
def backups(source: Servers, tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("backups")
    for node in source.nodes[:2]:
        back_up(node, directory / node.region)
    return directory


@pytest.fixture
def node(source: Servers, tmp_path: Path) -> Server:
    """A node of the other region, without data."""
    return without_data(source.nodes[1], tmp_path / "node")


def test_only_the_holders_backup_has_the_table(backups: Path) -> None:
    assert holds(backups / HOLDER, MARK)
    assert not holds(backups / OTHER, MARK) and holds(backups / OTHER, "no mark")


def test_another_region_leaves_the_table_out_only_on_request(backups: Path, node: Server) -> None:
    code, error = refused_restore(node, backups / HOLDER)
    assert code == 2 and "table secret" in error and "--in-place-of" in error and "--may-leave-out secret" in error
    restored = restore(node, backups / HOLDER, "--may-leave-out", "secret")
    assert (restored["left_out"], restored["keys"]) == (["secret"], 50)
    assert not holds(node.data, MARK)


def test_a_backup_without_the_table_cannot_replace_its_holder(backups: Path, node: Server) -> None:
    code, error = refused_restore(node, backups / OTHER, "--in-place-of", HOLDER)
    assert code == 2 and "does not contain it" in error


def test_a_node_in_place_of_the_holder_gets_the_table(backups: Path, node: Server) -> None:
    assert restore(node, backups / HOLDER, "--in-place-of", HOLDER)["keys"] == 100
    assert holds(node.data, MARK)


def test_the_table_can_be_restored_alone(backups: Path, node: Server) -> None:
    assert restore(node, backups / HOLDER, "--in-place-of", HOLDER, "--table", "secret")["keys"] == 50
