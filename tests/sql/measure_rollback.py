"""Measures how soon a former primary serves a large table again. Run it by name, with `-s` and a release build.

The variables `MEASURE_ROWS` and `MEASURE_DISCARDED` give the rows of the table, and those that the failover discards.
"""

import os
import time

import pytest
from harness import wait_until
from large_table import FETCHED_BYTES, create_items, discard, read_locally
from sessions import EU, US, at

ROWS = int(os.environ.get("MEASURE_ROWS", "5000000"))
DISCARDED = int(os.environ.get("MEASURE_DISCARDED", "1000"))


@pytest.mark.timeout(3600)
def test_restart_of_a_former_primary(start_cluster):
    cluster, step = start_cluster(), ROWS // DISCARDED
    create_items(cluster, ROWS)
    discard(cluster, f"UPDATE items SET n = 1 WHERE id % {step} = 0")
    at(cluster, EU).connect().execute("INSERT INTO items VALUES (0, 2, '')")
    began = time.monotonic()
    cluster.fault("start", US)
    started = time.monotonic() - began
    wait_until(lambda: cluster.metric(FETCHED_BYTES, US), "the rows are fetched", timeout_s=600)
    query = f"SELECT n FROM items WHERE id IN (0, {step}) ORDER BY id"
    wait_until(lambda: read_locally(cluster, US, query) == [(2,), (0,)], "the node serves the new primary's rows")
    print(
        f"\n{ROWS} rows, {DISCARDED} discarded: healthy after {started:.1f} s, reads after {time.monotonic() - began:.1f} s "
        f"(target: 10 s); {cluster.metric(FETCHED_BYTES, US):.0f} bytes fetched"
    )
    cluster.wait_converged()
