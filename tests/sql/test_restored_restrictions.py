"""A restore to an earlier time lifts no later restriction of a SQL table, whatever became of its database."""

import psycopg
import pytest
from harness import wait_until
from redis.crc import key_slot
from restoring import lightcone, moment, utc
from sessions import US, create_shop, serve_sql

MOVE = f"ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region={US}]'"


@pytest.fixture
def old(nodes, tmp_path):
    (archive := tmp_path / "archive").mkdir()
    node = nodes.init(US).archive_to(url=archive, location=US)
    node.sql, node.archive = serve_sql(node), archive
    node.start().wait_archived(1)
    return node


def regional(node, name):
    client = create_shop(node.sql, name)
    client.execute(f'ALTER DATABASE {name} SET PRIMARY REGION "{US}"')
    return client


def now(node):
    at = node.archived_moment()
    return "--from", node.archive, "--to-time", utc(at)


def split(node):
    for step in ("enable", "split"):
        wait_until(lambda step=step: lightcone("shard", step, "--at", node.url).returncode == 0, step)
    wait_until(lambda: {it["shard"] for it in node.timelines()} >= {0, 1}, "both shards archive")


def restrict(node, name, is_move):
    """Returns the options of a restore to the time before the restriction."""
    with regional(node, name) as client:
        if not is_move:
            client.execute(f'ALTER TABLE t SET LOCALITY REGIONAL BY TABLE IN "{US}"')
        before = now(node)
        client.execute(MOVE if is_move else f'ALTER DATABASE {name} ADD SUPER REGION us VALUES "{US}"')
    return before


@pytest.mark.parametrize("is_move", [True, False])
def test_a_dropped_database_keeps_its_restrictions_also_once_its_name_is_used_again(nodes, old, is_move):
    other = create_shop(old.sql, "other")
    before, after = restrict(old, "shop", is_move), now(old)
    for statement in ("DROP DATABASE shop", "CREATE DATABASE shop"):
        other.execute(statement)
        wait_until(lambda: "sql@shop:" not in str(old.get("/v1/tables")), "the partitions are deleted")
        old.wait_archived()
        assert f"database shop was {'moved' if is_move else 'restricted'}" in nodes.init(US).refuses_restore(*before)
        nodes.init(US).restore(*after)


@pytest.mark.parametrize("is_move", [True, False])
def test_restrictions_come_from_the_shard_that_has_the_database(nodes, old, is_move):
    # This database is in the upper half of the slots, and shard 0 gets the latest users.
    before = restrict(old, "mall", is_move)
    upper = nodes.join(old, US).archive_to(url=old.archive, location=US).start()
    split(old)
    upper.stop()
    lightcone("user", "set", "ann", "on", "--at", old.url)
    old.wait_archived()
    if is_move:
        assert "database mall was moved" in nodes.init(US).refuses_restore(*before)
    else:
        assert nodes.init(US).restore(*before)["restrictions_kept"] == ["sql@mall:2"]


def test_a_database_that_was_restricted_after_its_slot_moved_stays_restricted(nodes, old):
    upper = nodes.join(old, US).archive_to(url=old.archive, location=US)
    serve_sql(upper)
    upper.start()
    split(old)
    regional(old, "shop").close()
    slot = key_slot(b"sql@shop")
    before = now(old)
    old.cli("shard", "move", "--slots", f"{slot}-{slot}", "--to", int(slot < 8192))
    moved = now(old)
    old.sql.connect(dbname="shop").execute(MOVE)
    # The source's archive ends last.
    for node in (upper, old) if slot < 8192 else (old, upper):
        node.stop()
    for options in (before, moved):
        assert "database shop was moved" in nodes.init(US).refuses_restore(*options)


def test_the_end_of_a_move_is_recorded_even_if_its_session_fails_during_the_commit(nodes, old):
    client, rival = regional(old, "shop"), old.sql.connect(dbname="shop")
    client.execute("CREATE TABLE u (n int); CREATE TABLE v (n int)")
    client.execute(f'ALTER DATABASE shop ADD SUPER REGION us VALUES "{US}"')
    before = now(old)
    client.execute(f'BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM v; ALTER TABLE u SET LOCALITY REGIONAL BY TABLE IN "{US}"')
    rival.execute("INSERT INTO v VALUES (1)")
    with pytest.raises(psycopg.errors.SerializationFailure):
        client.execute("COMMIT")
    old.stop(is_crash=True)
    old.start().wait_archived()
    new = nodes.init(US)
    assert "database shop was moved" in new.refuses_restore(*before)
    wait_until(lambda: lightcone("restore", "--config", new.config, *now(old)).returncode == 0, "the move has ended")


def test_a_table_that_was_created_later_blocks_no_restore(nodes, old):
    client = regional(old, "shop")
    before = now(old)
    # Clocks may be a second apart.
    old.wait_archived(moment() + 1100)
    client.execute("CREATE TABLE later (id int)")
    client.execute(MOVE.replace(" t ", " later "))
    old.wait_archived()
    nodes.init(US).restore(*before)
    client.execute(MOVE)
    old.wait_archived()
    assert "database shop was moved" in nodes.init(US).refuses_restore(*before)
