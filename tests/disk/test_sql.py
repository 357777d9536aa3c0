"""Large SQL transactions on a disk that fills up."""

import shutil
import threading
import time
from contextlib import contextmanager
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


@contextmanager
def serving_from_a_small_disk(tmp_path: Path, reserve_mib: int, segment_mib: int = 1):
    with small_disk(tmp_path / "disk", 400) as disk, running_servers(tmp_path) as servers:
        node = servers.create("us-east")
        node.launcher, node.settings["data_dir"] = disk.launcher, str(disk.mount_point / "data")
        shutil.copytree(node.data, disk.at / "data")
        node.set("storage", **storage_sizes(1, segment_mib, 1), disk_reserve_bytes=reserve_mib * MIB, journal_truncate=True)
        node.set("sql", listen=f"127.0.0.1:{node.port + 3}")
        node.start()
        (database := Database(node.port + 3)).connect().execute(TABLE)
        yield disk, node, database


def update(database: Database, statement: str = "UPDATE t SET n = n + 1") -> str | None:
    """The SQLSTATE, or None after a commit."""
    try:
        with database.connect() as client:
            client.execute(statement)
    except psycopg.Error as error:
        return error.sqlstate or "08006"
    return None


def succeeds(database: Database) -> bool:
    return update(database) is None


@pytest.mark.parametrize("is_sudden", [False, True], ids=["by the transaction", "by another program"])
def test_a_full_disk_leaves_all_of_an_update_or_nothing(tmp_path: Path, is_sudden: bool) -> None:
    with serving_from_a_small_disk(tmp_path, 16) as (disk, node, database):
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


def test_a_disk_that_fills_during_a_fold_is_freed_by_deleting(tmp_path: Path) -> None:
    with serving_from_a_small_disk(tmp_path, 100) as (disk, node, database):
        (client := database.connect()).execute("CREATE TABLE old AS SELECT body FROM t, generate_series(1, 4); CREATE TABLE log ()")
        node.stop()
        node.start()
        (updating := threading.Thread(target=update, args=[database])).start()
        (client := database.connect()).execute(f"DO $$ BEGIN WHILE (SELECT n FROM t WHERE id = {ROWS}) = 0 LOOP END LOOP; END $$")
        disk.leave(60 * MIB)
        updating.join()
        wait_until(lambda: update(database, "INSERT INTO log DEFAULT VALUES") == "53100", "writes are refused")
        client.execute(f"DELETE FROM t WHERE id = {ROWS}")
        client.execute("DROP TABLE old")
        wait_until(lambda: not update(database, "INSERT INTO log DEFAULT VALUES"), "writes resume", timeout_s=90)
        assert client.execute(STATE).fetchone() == (ROWS - 1, 1, 1, ROWS - 1)


def test_deleting_also_frees_the_newest_segment_of_the_journal(tmp_path: Path) -> None:
    with serving_from_a_small_disk(tmp_path, 100, segment_mib=64) as (disk, node, database):
        database.connect().execute("CREATE TABLE log ()")
        # Writes resume at 106 MiB, and neither the records nor the journal would free enough alone.
        disk.leave(106 * MIB - node.status()["store_bytes"] - node.status()["journal_bytes"] // 2)
        wait_until(lambda: update(database, "INSERT INTO log DEFAULT VALUES") == "53100", "writes are refused")
        database.connect().execute("DROP TABLE t")
        wait_until(lambda: not update(database, "INSERT INTO log DEFAULT VALUES"), "writes resume", timeout_s=90)
        assert node.status()["journal_bytes"] < 5 * MIB


def fill(disk: SmallDisk, free_bytes: int, after_s: float) -> threading.Thread:
    (filling := threading.Timer(after_s, disk.leave, [free_bytes])).start()
    if not after_s:
        filling.join()
    return filling
