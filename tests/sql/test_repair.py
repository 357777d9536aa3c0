"""A rollback or a corrupt block fetches the affected rows of a large table, and leaves exact records."""

import itertools
import re
from contextlib import suppress

import pytest
import redis
from harness import Cluster, wait_until
from harness.convergence import wait_converged
from large_table import FETCHED_BYTES, create_items, discard, read_locally
from sessions import AP, EU, NEARBY, US, at, create_shop, failure, value

# The whole table takes about 10 MB.
ROWS = 100_000
TOTALS = "SELECT count(*), sum(id), sum(n) FROM items"
REBUILDS = "lightcone_disk_rebuilds_total"


@pytest.fixture
def shop(start_cluster) -> Cluster:
    cluster = start_cluster(options=NEARBY)
    create_items(cluster, ROWS)
    return cluster


def fetched_bytes(cluster: Cluster, node: str) -> float:
    """Waits for the end of a node's repair, and checks its rows and its digest, which includes the maps' lengths."""
    wait_until(lambda: cluster.metric(FETCHED_BYTES, node), f"{node} fetches rows")
    cluster.wait_converged()
    expected = at(cluster, EU).connect().execute(TOTALS).fetchall()
    assert wait_until(lambda: read_locally(cluster, node, TOTALS), f"{node} serves reads") == expected
    # This ends with a scrub, which computes the digest from the stored rows.
    wait_until(lambda: cluster.run("repair", "--from", EU, node=node).returncode == 0, "a manual repair")
    assert cluster.metric("lightcone_recounts_differed_total", node) == 0
    return cluster.metric(FETCHED_BYTES, node)


def corrupt(cluster: Cluster, node: str) -> None:
    """Stops a node, and flips a bit in two blocks of its largest file of rows."""
    cluster.terminate(node)
    files = cluster.directory(node).glob("data/records/keyspaces/*/tables/*")
    # The file of an interrupted compaction has no trailer, and is not used.
    largest = max((it for it in files if b"SFA!" in it.read_bytes()[-64:]), key=lambda it: it.stat().st_size)
    content = bytearray(largest.read_bytes())
    for part in (0.2, 0.4):
        content[int(len(content) * part)] ^= 0x40
    largest.write_bytes(content)


def corrupt_head(cluster: Cluster, node: str) -> None:
    """Stops a node, and flips a bit in the latest head of the table's map."""
    # These heads keep the node's metadata out of that block.
    with redis.Redis("127.0.0.1", cluster.resp_port(US)) as client:
        client.mset({f"key{n}": n for n in range(5000)})
    at(cluster, US).connect().execute("INSERT INTO items VALUES (0, 0, '')")
    cluster.wait_converged()
    cluster.terminate(node)
    for file in sorted(cluster.directory(node).glob("data/records/keyspaces/*/tables/*"), key=lambda it: -int(it.name)):
        content = bytearray(file.read_bytes())
        # In the row of an element, the key is followed by the kind 11.
        if b"SFA!" in content[-64:] and (head := re.search(rb"sql@shop:\d\d+\0sql\0[^\x0b]", content)):
            content[head.start()] ^= 0x40
            file.write_bytes(content)
            return
    raise AssertionError("no file has the head")


def meet_corruption(cluster: Cluster, node: str) -> None:
    def has_failed() -> float:
        with suppress(OSError):
            read_locally(cluster, node, TOTALS)
        # The query reads no head.
        with suppress(redis.RedisError), redis.Redis("127.0.0.1", cluster.resp_port(node)) as client:
            client.keys()
        return cluster.metric("lightcone_disk_corrupt_reads_total", node)

    wait_until(has_failed, "a read finds the corruption")


@pytest.mark.short
def test_a_rollback_fetches_only_the_discarded_rows(shop):
    discard(
        shop,
        "UPDATE items SET n = 1 WHERE id % 100 = 0",
        "DELETE FROM items WHERE id BETWEEN 5000 AND 5300",
        "INSERT INTO items SELECT -i, 1, '' FROM generate_series(1, 500) i",
        "CREATE TABLE discarded AS SELECT 1",
    )
    successor = at(shop, EU).connect()
    successor.execute("UPDATE items SET n = 7 WHERE id <= 250; DELETE FROM items WHERE id BETWEEN 5290 AND 5409")
    successor.execute("INSERT INTO items VALUES (-1, 0, ''), (-1000, 0, '')")
    shop.fault("start", US)
    assert fetched_bytes(shop, US) < 300_000
    assert read_locally(shop, US, "SELECT count(*), sum(n) FROM items") == [(ROWS - 118, 1750)]


def test_a_table_can_be_truncated_before_its_rollback(shop):
    discard(shop, "UPDATE items SET n = 1 WHERE id % 100 = 0")
    for statement in ("TRUNCATE items", "INSERT INTO items VALUES (100, 2, '')"):
        at(shop, EU).connect().execute(statement)
    shop.fault("start", US)
    assert fetched_bytes(shop, US) < 300_000


@pytest.mark.parametrize("damage", [corrupt, corrupt_head])
def test_corrupt_blocks_are_fetched_while_their_table_changes(shop, damage):
    damage(shop, AP)
    writer = at(shop, US).connect()
    writer.execute("DELETE FROM items WHERE id % 10 = 0")
    shop.fault("start", AP)
    ids = itertools.count(ROWS + 1)

    def is_repaired() -> float:
        for key in itertools.islice(ids, 20):
            writer.execute(f"INSERT INTO items VALUES ({key}, 1, '')")
        return shop.metric(FETCHED_BYTES, AP)

    wait_until(is_repaired, "the deletions find the corruption, and it is repaired")
    assert fetched_bytes(shop, AP) < 100_000


@pytest.mark.parametrize("is_rebuilt", [False, True])
@pytest.mark.parametrize("damage", [corrupt, corrupt_head])
def test_a_repair_continues_after_a_crash(shop, damage, is_rebuilt):
    damage(shop, AP)
    shop.fault("cut", AP)
    shop.fault("start", AP)
    meet_corruption(shop, AP)
    if is_rebuilt:
        wait_until(lambda: shop.metric(REBUILDS, AP), "the store is rebuilt")
    shop.fault("kill", AP)
    at(shop, EU).connect().execute("DELETE FROM items WHERE id % 10 = 0")
    shop.fault("heal")
    shop.fault("start", AP)
    assert fetched_bytes(shop, AP) < 100_000


def test_a_single_node_keeps_the_other_rows_and_returns_no_partial_result(start_cluster):
    cluster = start_cluster(regions=[US])
    create_items(cluster, ROWS)
    corrupt(cluster, US)
    cluster.fault("start", US)
    meet_corruption(cluster, US)
    wait_until(lambda: cluster.metric(REBUILDS, US), "the store is rebuilt")
    connection = at(cluster, US).connect()
    assert failure(connection, TOTALS) == "XX001"
    assert value(connection, "UPDATE items SET n = n + 1 WHERE id = 1 RETURNING n") == 1


def test_a_participant_rolls_back_a_commit_that_the_anchors_failover_discards(start_cluster):
    others = ["eu-north", "eu-central"]
    cluster = start_cluster(regions=[US, EU, AP, *others], options=NEARBY)
    shop = at(cluster, US, "postgres").create("shop")
    shop.alter(f'SET PRIMARY REGION "{US}"')
    shop.alter(f'ADD SUPER REGION europe VALUES "{EU}", "{others[0]}", "{others[1]}"')
    participant, coordinator = shop.connect(), at(cluster, EU).connect()
    participant.execute("CREATE TABLE items (id int PRIMARY KEY, n int); INSERT INTO items SELECT generate_series(1, 10000), 0")
    participant.execute(f'CREATE TABLE orders (id int PRIMARY KEY) LOCALITY REGIONAL BY TABLE IN "{EU}"')
    reader = create_shop(at(cluster, US, "postgres"), "other")
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM t")
    for statement in ("BEGIN", "INSERT INTO orders VALUES (1)", "UPDATE items SET n = 1 WHERE id = 1", "DELETE FROM items WHERE id = 2"):
        coordinator.execute(statement)
    cluster.wait_converged(has_restricted_data=True)
    applied = cluster.metric("lightcone_entries_applied_total", US)
    for other in others:
        cluster.fault("cut", EU, other)
    coordinator.pgconn.send_query(b"COMMIT")
    wait_until(lambda: cluster.metric("lightcone_entries_applied_total", US) > applied, "the commit arrives outside Europe")
    cluster.fault("kill", EU)
    assert wait_until(lambda: cluster.metric(FETCHED_BYTES, US), "the participant rolls back") < 10_000
    assert value(participant, "UPDATE items SET n = n + 5 WHERE id = 1 RETURNING n") == 5
    assert value(reader, "SELECT n FROM t") == 0, "the snapshots of other databases continue"
    at(cluster, others[0]).connect().execute("INSERT INTO orders VALUES (1)")
    cluster.fault("heal")
    cluster.fault("start", EU)
    wait_converged(cluster)
    for node in cluster.nodes:
        assert wait_until(lambda node=node: read_locally(cluster, node, TOTALS), "a read") == [(10_000, 50_005_000, 5)]
