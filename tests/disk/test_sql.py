"""Large SQL transactions on a disk that fills up."""

import shutil
import threading
import time
from pathlib import Path

import psycopg
import pytest
from harness import wait_until
from harness.servers import MIB, running_servers, storage_sizes
from sessions import Database
from small_disk import SmallDisk, small_disk

ROWS = 4000
TABLE = f"""CREATE TABLE t (id int PRIMARY KEY, n int, body text); CREATE INDEX ON t (n);
    INSERT INTO t SELECT g, 0, (SELECT string_agg(md5(g || ' ' || i), '') FROM generate_series(1, 160) i) FROM generate_series(1, {ROWS}) g"""
STATE = "SELECT count(*), min(n), max(n), (SELECT count(*) FROM t WHERE n = (SELECT max(n) FROM t)) FROM t"


def update(database: Database) -> str | None:
    """The SQLSTATE, or None after a commit."""
    try:
        with database.connect() as client:
            client.execute("UPDATE t SET n = n + 1")
    except psycopg.Error as error:
        return error.sqlstate or "08006"
    return None


def succeeds(database: Database) -> bool:
    return update(database) is None


@pytest.mark.parametrize("is_sudden", [False, True], ids=["by the transaction", "by another program"])
def test_a_full_disk_leaves_all_of_an_update_or_nothing(tmp_path: Path, is_sudden: bool) -> None:
    with small_disk(tmp_path / "disk", 400) as disk, running_servers(tmp_path) as servers:
        node = servers.create("us-east")
        node.launcher, node.settings["data_dir"] = disk.launcher, str(disk.mount_point / "data")
        shutil.copytree(node.data, disk.at / "data")
        node.set("storage", **storage_sizes(1, 1, 1), disk_reserve_bytes=16 * MIB, journal_truncate=True)
        node.set("sql", listen=f"127.0.0.1:{node.port + 3}")
        node.start()
        (database := Database(node.port + 3)).connect().execute(TABLE)
        began, n, failures = time.monotonic(), 1, 0
        assert succeeds(database)
        lasts = time.monotonic() - began
        for step in range(6):
            filling = fill(disk, 0, lasts * step / 6) if is_sudden else fill(disk, (18 + step * 10) * MIB, 0)
            outcome = update(database)
            filling.join()
            disk.empty()
            node.wait_writable()
            count, low, high, indexed = database.connect().execute(STATE).fetchone()
            assert (count, high, indexed) == (ROWS, low, ROWS)
            assert low in {None: [n + 1], "53100": [n], "40001": [n], "40003": [n, n + 1]}[outcome], (step, outcome)
            n, failures = low, failures + bool(outcome)
        assert failures > 0 and succeeds(database)
        database.connect().execute("DROP TABLE t")
        wait_until(lambda: node.status()["store_bytes"] < MIB, "the space is free again", timeout_s=90)


def fill(disk: SmallDisk, free_bytes: int, after_s: float) -> threading.Thread:
    (filling := threading.Timer(after_s, disk.leave, [free_bytes])).start()
    if not after_s:
        filling.join()
    return filling
