"""Restricted rows stay restricted and usable through restores, lost regions and copies, and refusals name their cause."""

import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
import pytest
from harness import wait_until
from restoring import moment, utc
from sessions import AP, EU, NEARBY, US, at, create_shop, failure, serve_sql, value

NORTH, CENTRAL = "eu-north", "eu-central"
TABLES = f"""
    CREATE TABLE users (id uuid PRIMARY KEY DEFAULT gen_random_uuid()) LOCALITY REGIONAL BY ROW;
    CREATE TABLE pay (n int) LOCALITY REGIONAL BY TABLE IN "{EU}";
    INSERT INTO users (crdb_region) VALUES ('{EU}'); INSERT INTO pay VALUES (1)
"""
RESTRICT = f'ADD SUPER REGION eu VALUES "{EU}"'
ZONE = f"ALTER TABLE pay CONFIGURE ZONE USING constraints = '[+region={EU}]'"
UNRELATED = ["INSERT INTO users VALUES (1)", "UPDATE products SET sold = sold + 1"]


def test_a_restore_does_not_undo_a_move_into_a_restricted_partition(nodes, tmp_path):
    (archive := tmp_path / "archive").mkdir()
    server = serve_sql(old := nodes.init(US).archive_to(url=archive, location=US))
    old.start()
    old.wait_archived(1)
    moves = {
        "zoned": [f"TABLE t CONFIGURE ZONE USING constraints = '[+region={US}]'"],
        "later": ["TABLE t DROP id", "TABLE t SET LOCALITY REGIONAL BY ROW", f'DATABASE later ADD SUPER REGION us VALUES "{US}"'],
        "free": ["TABLE t SET LOCALITY REGIONAL BY ROW"],
    }
    before = {}
    for name, statements in moves.items():
        client = create_shop(server, name)
        client.execute(f'ALTER DATABASE {name} SET PRIMARY REGION "{US}"')
        before[name] = ("--from", archive, "--to-time", utc(moment()))
        for statement in statements:
            client.execute(f"ALTER {statement}")
        old.wait_archived()
    old.stop()
    new = nodes.init(US)
    for name in ("zoned", "later"):
        assert f"database {name} was moved" in new.refuses_restore(*before[name])
    new.restore(*before["zoned"], "--roll-back", "restrictions")
    nodes.init(US).restore(*before["free"])
    nodes.init(US).restore("--from", archive)


def test_a_lost_region_is_retired_and_its_rows_stay_restricted(start_cluster):
    cluster = start_cluster(regions=[US, EU, NORTH, CENTRAL], options=NEARBY)
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    outside, inside = at(cluster, US).connect(), at(cluster, NORTH).connect()
    outside.execute(TABLES)
    at(cluster, US).alter(f'{RESTRICT}, "{NORTH}", "{CENTRAL}"')
    cluster.fault("kill", EU)
    wait_until(lambda: cluster.json("table", "show", "sql@shop:4")["policy"]["writers"] != f"consensus({EU})", "it fails over")
    assert "sql@shop:" in cluster.run("region", "remove", EU).stderr
    for number in (2, 3, 4):
        cluster.cli("table", "alter", f"sql@shop:{number}", "--writers", "home", "--ack", "majority", "--failover", "manual")
    cluster.cli("region", "remove", EU)
    shrink = f'ALTER DATABASE shop DROP REGION "{EU}"'
    move = f'ALTER TABLE pay SET LOCALITY REGIONAL BY TABLE IN "{NORTH}"'
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match=f'(?s)"{US}" is outside.*SET PRIMARY REGION'):
        inside.execute(move)
    for step in [
        f'ALTER DATABASE shop SET PRIMARY REGION "{NORTH}"',
        move,
        f"UPDATE users SET crdb_region = '{NORTH}' WHERE crdb_region = '{EU}'",
    ]:
        assert failure(inside, shrink) == "2BP01"
        inside.execute(step)
    inside.execute(shrink)
    inside.execute(f'ALTER DATABASE shop SET PRIMARY REGION "{US}"')
    for table in ("pay", "users"):
        assert (value(inside, f"SELECT count(*) FROM {table}"), failure(outside, f"TABLE {table}")) == (1, "42501")
    assert cluster.json("table", "show", "sql@shop:4")["policy"]["placement"] != "everywhere"


def test_a_query_without_a_primary_has_a_known_outcome(start_cluster):
    cluster = start_cluster(nodes_per_region=2, options=NEARBY)
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    at(cluster, US).connect().execute(TABLES)
    at(cluster, US).alter(RESTRICT)
    cluster.cli("table", "alter", "sql@shop:3", "--failover", "manual")
    client = at(cluster, f"{EU}/2").connect()
    assert value(client, "TABLE pay") == 1
    cluster.fault("kill", f"{EU}/1")
    assert failure(client, "TABLE pay") == "57P03"
    assert value(client, "SELECT 1") == 1


@pytest.mark.parametrize("is_zone", [True, False], ids=["zone", "super_region"])
def test_a_table_with_local_acks_does_not_stop_transactions_on_other_tables(start_cluster, is_zone):
    cluster = start_cluster(regions=[US, EU], nodes_per_region=2, options=NEARBY)
    admin = create_shop(at(cluster, US, "postgres"))
    at(cluster, US).alter(f'SET PRIMARY REGION "{EU}"')
    admin.execute(f'CREATE TABLE pay (n int) LOCALITY REGIONAL BY TABLE IN "{EU}"')
    zone = f"TABLE pay CONFIGURE ZONE USING constraints = '[+region={EU}]'"
    at(cluster, EU).connect().execute(f"ALTER {zone}" if is_zone else f"ALTER DATABASE shop {RESTRICT}")
    at(cluster, US).alter(f'SET PRIMARY REGION "{US}"')
    cluster.cli("table", "alter", f"sql@shop:{4 if is_zone else 2}", "--ack", "local")
    cluster.wait_converged()
    update, insert = "UPDATE t SET n = n + 1", "INSERT INTO pay VALUES (1)"
    transactions = [["BEGIN", update], [f"BEGIN; {update}"], ["BEGIN", insert]]
    transactions.append(["BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE t", insert])
    if is_zone:
        transactions.append(["BEGIN ISOLATION LEVEL SERIALIZABLE", "TABLE t", update, "TABLE pay"])
    for node in (1, 2):
        client = at(cluster, f"{EU}/{node}").connect()
        for statements in transactions:
            for statement in (*statements, "COMMIT"):
                client.execute(statement)
        assert failure(client, f"{insert}; {update}") == "0A000"
    assert (value(client, "SELECT n FROM t"), value(client, "SELECT count(*) FROM pay")) == (6 if is_zone else 4, 4)


@pytest.fixture
def zoned(start_cluster):
    """eu-west has partition 3, in a super region. `pay` has partition 5, which needs both nodes of eu-west."""
    cluster = start_cluster(regions=[US, EU, CENTRAL], nodes_per_region=2, options=NEARBY)
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    at(cluster, US).alter(f'{RESTRICT}, "{CENTRAL}"')
    admin = at(cluster, US).connect()
    admin.execute("""
        CREATE TABLE products (n int PRIMARY KEY, sold int) LOCALITY GLOBAL; INSERT INTO products VALUES (1, 0);
        CREATE TABLE users (n int REFERENCES products) LOCALITY REGIONAL BY ROW; CREATE TABLE pay (n int REFERENCES products)
    """)
    admin.execute(ZONE)
    # By default both partitions would continue without a failed node.
    cluster.cli("table", "alter", "sql@shop:3", "--ack", "regions(2)", "--failover", "manual")
    cluster.cli("table", "alter", "sql@shop:5", "--ack", "zones(2)", "--failover", "manual")
    cluster.wait_converged()
    for node in (1, 2):
        transact(at(cluster, f"{EU}/{node}").connect(), *UNRELATED, "INSERT INTO pay VALUES (1)")
    return cluster


def fail_over(cluster, partition: int) -> None:
    wait_until(lambda: cluster.run("home", "failover", f"sql@shop:{partition}", "--to", EU).returncode == 0, "the failover")


def transact(client: psycopg.Connection, *statements: str) -> None:
    with client.transaction():
        for statement in statements:
            client.execute(statement)


def use_unrelated_tables(client: psycopg.Connection) -> None:
    for statement in UNRELATED:
        client.execute(statement)
        transact(client, statement)


def test_a_zone_that_cannot_commit_does_not_stop_other_tables(zoned):
    zoned.fault("kill", f"{EU}/2")
    use_unrelated_tables(at(zoned, f"{EU}/1").connect())
    assert value(at(zoned, US).connect(), "UPDATE products SET sold = sold + 1 RETURNING sold") == 5


def test_a_write_that_lacks_its_zones_fails_with_a_hint(zoned):
    zoned.fault("kill", f"{EU}/2")
    with pytest.raises(psycopg.OperationalError, match="alarms") as caught:
        at(zoned, f"{EU}/1").connect().execute("INSERT INTO pay VALUES (1)")
    zoned.fault("start", EU)
    client = at(zoned, f"{EU}/1").connect()
    client.execute("INSERT INTO pay VALUES (1)")
    assert value(client, "SELECT count(*) FROM pay") in {"57P03": [3], "40003": [3, 4]}[caught.value.sqlstate]


def test_statements_wait_for_the_failover_of_their_own_partition(zoned):
    writer, *readers = (at(zoned, f"{EU}/2").connect() for _ in range(3))
    writer.execute(UNRELATED[0])
    zoned.fault("kill", f"{EU}/1")
    with ThreadPoolExecutor() as pool:
        write = pool.submit(use_unrelated_tables, writer)
        reads = pool.map(psycopg.Connection.execute, readers, ["TABLE pay", "SET statement_timeout = '2s'; TABLE pay"])
        fail_over(zoned, 3)
        write.result()
        fail_over(zoned, 5)
        assert [it.set_result(-1).rowcount for it in reads] == [2, 2]
    use_unrelated_tables(writer)
    assert value(writer, "SELECT count(*) FROM users") == 7


def test_a_zone_with_its_primary_elsewhere_commits_with_other_tables(regional):
    client = regional[EU].connect()
    client.execute("CREATE TABLE users (n int) LOCALITY REGIONAL BY ROW; CREATE TABLE pay (n int)")
    client.execute(f"ALTER TABLE pay CONFIGURE ZONE USING constraints = '[-region={US}]', lease_preferences = '[[+region={AP}]]'")
    transact(client, "INSERT INTO users VALUES (1)", "INSERT INTO pay VALUES (1)")


def test_the_partition_of_a_dropped_table_is_not_in_the_way(zoned):
    admin, client = at(zoned, US).connect(), at(zoned, f"{EU}/2").connect()
    admin.execute("DROP TABLE pay")
    way_out = zoned.run("table", "drop", "sql@shop:5").stderr.split("`")[1].split()[1:]
    zoned.cli(*way_out)
    for statement in ("CREATE TABLE pay (n int)", ZONE, "DROP TABLE pay"):
        admin.execute(statement)
    assert zoned.json("table", "show", "sql@shop:5")["policy"]["ack"] == "in-sync"
    zoned.cli("table", "alter", "sql@shop:5", "--ack", "zones(2)", "--failover", "manual")
    zoned.fault("kill", f"{EU}/1")
    fail_over(zoned, 3)
    use_unrelated_tables(client)
    transact(client, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY", "TABLE users")


def test_restricted_rows_are_not_copied_to_temporary_tables(regional):
    regional[US].connect().execute(f"{TABLES}; CREATE VIEW v AS TABLE pay")
    regional[US].alter(f'SET PRIMARY REGION "{EU}"')
    client = regional[EU].connect()
    client.execute(ZONE)
    client.execute("CREATE TEMP TABLE t AS SELECT count(*) AS n FROM users")
    for statement in [
        "CREATE TEMP TABLE u AS TABLE pay",
        "CREATE TABLE pg_temp.u AS TABLE v",
        "INSERT INTO t TABLE v",
        "UPDATE t SET n = (TABLE pay)",
        "WITH gone AS (DELETE FROM pay RETURNING n) INSERT INTO t TABLE gone",
    ]:
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match="would copy restricted rows"):
            client.execute(statement)
    client.execute("INSERT INTO pay TABLE t")


def test_a_misspelled_table_name_does_not_carry_values_outside(regional):
    (outside := regional[US].connect()).execute(TABLES)
    regional[US].alter(RESTRICT)
    client = regional[EU].connect()
    client.execute("CREATE TEMP TABLE scratch (n int); INSERT INTO scratch VALUES (1)")
    client.execute("BEGIN; CREATE TABLE new (n serial)")
    client.execute("WITH old AS (TABLE scratch) INSERT INTO new SELECT n FROM old, pg_namespace, new_n_seq")
    client.execute("COMMIT")
    assert failure(client, "INSERT INTO paay VALUES (424242)") == "42P01"
    assert "424242" not in str(outside.execute("SELECT query FROM pg_stat_activity").fetchall())


def test_a_client_that_reads_all_partitions_can_give_a_uuid(regional):
    outside, first, second = (regional[it].connect() for it in (US, EU, AP))
    outside.execute(TABLES)
    regional[US].alter(f'{RESTRICT}, "{AP}"')

    def insert(key: uuid.UUID, region: str) -> str:
        return f"INSERT INTO users (id, crdb_region) VALUES ('{key}', '{region}')"

    assert failure(outside, insert(uuid.uuid4(), US)) == "42501"
    assert failure(first, insert(value(outside, "INSERT INTO users DEFAULT VALUES RETURNING id"), EU)) == "23505"
    for region in (EU, US):
        with first.transaction():
            first.execute(insert(key := uuid.uuid4(), region))
            assert failure(second, f"SET LOCAL lock_timeout = 200; {insert(key, AP)}") == "55P03"
        assert failure(second, insert(key, AP)) == "23505"
    with first.cursor().copy("COPY users (id, crdb_region) FROM STDIN") as copy:
        for region in (US, EU, AP):
            copy.write_row((uuid.uuid4(), region))
    assert value(second, "SELECT count(*) FROM users") == 7
    plans = [value(client, f"EXPLAIN (FORMAT JSON) {insert(key, region)}")[0] for client, region in [(first, EU), (second, AP)]]
    assert [plan["Round Trips"] for plan in plans] == [2, 1]
    regional[US].alter(f'ADD SUPER REGION us VALUES "{US}"')
    assert failure(first, insert(uuid.uuid4(), EU)) == "42501"


def test_refusals_name_their_cause(regional):
    client = regional[EU].connect()
    client.execute("CREATE TABLE t (n serial) LOCALITY REGIONAL BY ROW")
    client.execute("SET lightcone.stay = on")
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match='sequence "t_n_seq"'):
        client.execute("INSERT INTO t DEFAULT VALUES")
    for reads_first in (False, True):
        client.execute("BEGIN AS OF SYSTEM TIME follower_read_timestamp()")
        if reads_first:
            client.execute("TABLE t")
        with pytest.raises(psycopg.errors.ReadOnlySqlTransaction, match="cannot execute DELETE"):
            client.execute("DELETE FROM t")
        client.execute("ROLLBACK")


def test_a_transaction_can_be_retried_if_its_home_gets_local_acks_before_the_commit(zoned):
    zoned.cli("home", "move", "sql@shop:3", "--to", CENTRAL)
    zoned.wait_converged(has_restricted_data=True)
    client = at(zoned, EU).connect()
    for statement in ("BEGIN", *UNRELATED):
        client.execute(statement)
    zoned.cli("table", "alter", "sql@shop:5", "--failover", "manual", "--ack", "local", node=EU)
    assert failure(client, "COMMIT") == "40001"
    transact(client, *UNRELATED)
    assert value(client, "SELECT sold FROM products") == 3


def test_a_transaction_can_be_retried_if_its_clients_node_learns_of_local_acks_last(start_cluster):
    cluster = start_cluster(regions=[US, EU, CENTRAL], options=NEARBY)
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}"')
    at(cluster, US).connect().execute(f"""
        CREATE TABLE east (n int); CREATE TABLE pay (n int);
        CREATE TABLE central (n int) LOCALITY REGIONAL BY TABLE IN "{CENTRAL}"
    """)
    at(cluster, EU).connect().execute(f"""
        ALTER TABLE pay CONFIGURE ZONE USING constraints = '{{"+region={EU}": 1, "+region={CENTRAL}": 1}}',
        lease_preferences = '[[+region={EU}]]'
    """)
    cluster.wait_converged(has_restricted_data=True)
    client, zone = at(cluster, CENTRAL).connect(), "sql@shop:5"
    statements = ["INSERT INTO east VALUES (1)", "INSERT INTO central VALUES (1)"]
    transact(client, *statements)
    for region in (US, EU):
        cluster.fault("slow", CENTRAL, region, "--rtt-ms", "300")
    with ThreadPoolExecutor() as pool:
        altered = pool.submit(cluster.cli, "table", "alter", zone, "--failover", "manual", "--ack", "local", node=EU)
        wait_until(lambda: cluster.json("table", "show", zone, node=EU)["policy"]["ack"] == "local", "eu-west has the change")
        with suppress(psycopg.errors.SerializationFailure):
            transact(client, *statements)
        altered.result()
    cluster.fault("heal")
    transact(client, *statements)
    assert value(client, "SELECT (SELECT count(*) FROM east) - (SELECT count(*) FROM central)") == 0
