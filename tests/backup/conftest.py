"""The cluster that is backed up."""

from collections.abc import Iterator

import pytest
from backups import MARK
from harness.servers import Servers, running_servers, storage_sizes

TABLES = {"cart": ["--merge", "siblings"], "secret": ["--placement", "us-east"]}


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    """us-east, eu-west and ap-northeast, with 50 keys that all store and 50 that only us-east stores."""
    with running_servers(tmp_path_factory.mktemp("source")) as source:
        source.create_dev_cluster(tables=TABLES)
        source.set("storage", **storage_sizes(1, 1, 1))
        us, eu, _ = source.nodes
        # Truncation would abort a slow backup, and turn a late increment into a full backup.
        eu.set("storage", journal_truncate=False)
        source.start()
        client = us.redis()
        for number in range(50):
            client.set(f"secret:{number}", MARK)
            client.set(f"plain:{number}", "no mark")
        source.wait_converged()
        yield source
