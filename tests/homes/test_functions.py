"""The function libraries are a record, which `FUNCTION` does not name. They follow its table's dials all the same."""

from pathlib import Path

import pytest
from harness import running_cluster, wait_until
from home_tables import EAST, HOME, WEST, call

LIBRARY = "#!lua name=tax\nredis.register_function('rate', function() return 19 end)"


@pytest.mark.short
def test_every_region_changes_the_libraries_when_the_default_table_has_a_home(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        cluster.cli("table", "alter", "default", "--home", HOME, "--ack-timeout-ms", "30000")
        call(cluster, WEST, "ACL", "SETUSER", "ann", "on", ">secret-of-ann", "~own:*", "+@all")
        ann = cluster.redis(WEST, username="ann", password="secret-of-ann", decode_responses=False)
        assert ann.function_load(LIBRARY) == b"tax"
        assert ann.fcall("rate", 0) == call(cluster, HOME, "FCALL", "rate", 0) == 19
        dump = ann.function_dump()

        assert call(cluster, EAST, "FUNCTION", "DELETE", "tax")
        assert not call(cluster, HOME, "FUNCTION", "LIST")
        assert all(ann.pipeline(transaction=True).function_flush().function_restore(dump).execute())
        wait_until(lambda: call(cluster, EAST, "FUNCTION", "LIST"), "the library has arrived")

        cluster.fault("kill", HOME)
        assert call(cluster, EAST, "FCALL", "rate", 0) == 19
