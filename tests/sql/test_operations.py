"""What an operator relies on: durability in a growing cluster, and a view of all sessions and their failures."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from databases import Database
from harness import wait_until
from sessions import (
    AP,
    EU,
    US,
    at,
    create_shop,
    failure,
    refusal,
    serve_sql,
    value,
    wait_closed,
)

SECRET = "Zq7-private"


def grow(nodes, *changes: str):
    """One node with the database `shop`, to which an operator does `changes`, and then two more regions."""
    server = serve_sql(first := nodes.init(US))
    first.start()
    create_shop(server).close()
    if changes:
        first.cli("table", "alter", "sql@shop", *changes)
    others = [nodes.join(first, region) for region in (EU, AP)]
    servers = [replace(serve_sql(node), name="shop") for node in others]
    for node in others:
        node.start()
    return first, servers


def policy(node, table: str = "sql@shop") -> dict:
    return next(it for it in node.get("/v1/tables")["tables"] if it["name"] == table)


@pytest.mark.short
def test_a_database_of_one_node_fails_over_once_there_are_three_regions(nodes):
    first, (second, _) = grow(nodes)
    wait_until(lambda: "consensus" in str(policy(first)) and not policy(first).get("target"), "the dials have changed")
    wait_until(lambda: not any("sql-durability" in it for it in first.alarms()), "no alarm remains")
    second.connect().execute("UPDATE t SET n = 1")
    first.stop(is_crash=True)
    wait_until(lambda: not refusal(second), "a client connects")
    assert value(second.connect(), "UPDATE t SET n = n + 1 RETURNING n") == 2


def test_a_raised_dial_prevents_no_removal(nodes):
    first, _ = grow(nodes)
    for table in ("sql@shop", "sql@postgres"):
        wait_until(lambda table=table: "consensus" in str(policy(first, table)), "the dials have changed")
    first.cli("region", "remove", AP)
    assert "consensus" not in str(policy(first))
    assert value(Database(first.port + 3, "shop").connect(), "UPDATE t SET n = 5 RETURNING n") == 5


def test_a_database_still_follows_the_cluster_after_a_removal(nodes):
    server = serve_sql(first := nodes.init(US))
    first.start()
    create_shop(server).close()
    for _ in range(2):
        nodes.join(first, US).start()
    wait_until(lambda: policy(first)["policy"].get("failover") == "auto", "the dials have changed")
    server.create("later")
    first.cli("region", "remove-node", "3")
    first.cli("shard", "enable")
    first.cli("shard", "split")
    shop = replace(server, name="shop")
    wait_until(lambda: not refusal(shop), "a client connects")
    assert value(shop.connect(), "UPDATE t SET n = 5 RETURNING n") == 5


def test_a_raised_failover_of_a_restricted_table_prevents_no_split(nodes):
    server = serve_sql(first := nodes.init(US))
    first.start()
    nodes.join(first, US).start()
    client = create_shop(server)
    client.execute(f'ALTER DATABASE shop SET PRIMARY REGION "{US}"')
    client.execute(f"ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region={US}]'")
    for _ in range(2):
        nodes.join(first, US).start()

    def failovers() -> set[str]:
        return {it["policy"].get("failover", "manual") for it in first.get("/v1/tables")["tables"] if "sql@shop" in it["name"]}

    wait_until(lambda: failovers() == {"auto"}, "the dials have changed")
    first.cli("shard", "enable")
    first.cli("shard", "split")
    shop = replace(server, name="shop")
    wait_until(lambda: not refusal(shop), "a client connects")
    assert value(shop.connect(), "UPDATE t SET n = 5 RETURNING n") == 5


def test_databases_that_began_in_three_regions_let_one_leave(start_cluster):
    cluster = start_cluster(regions=[US, EU, AP])
    create_shop(admin := at(cluster, US, "postgres")).close()
    admin.connect().execute(f'CREATE DATABASE spread PRIMARY REGION "{US}" REGIONS "{EU}"')
    at(cluster, US, "spread").connect().execute("CREATE TABLE t (n int) LOCALITY GLOBAL; INSERT INTO t VALUES (1)")
    cluster.cli("region", "remove", AP)
    for name in ("shop", "spread"):
        assert value(at(cluster, EU, name).connect(), "UPDATE t SET n = 5 RETURNING n") == 5


def test_the_dials_of_an_operator_stay_and_an_alarm_names_them(nodes):
    first, _ = grow(nodes, "--ack", "regions(1)")
    wait_until(lambda: "sql@shop --writers consensus" in str(first.alarms()), "the alarm is raised")
    wait_until(lambda: "consensus" in str(policy(first, "sql@postgres")), "the other database has followed")
    assert "consensus" not in str(policy(first))


@pytest.mark.short
def test_any_node_shows_and_ends_the_sessions_of_all(regional_cluster, database_name):
    create_shop(at(regional_cluster, US, "postgres"), database_name).close()
    holder, waiter, observer = (at(regional_cluster, region, database_name).connect() for region in (US, EU, AP))
    pids = [value(it, "SELECT pg_backend_pid()") for it in (holder, waiter)]
    holder.execute("BEGIN; UPDATE t SET n = 1")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(failure, waiter, "UPDATE t SET n = 2")
        wait_until(lambda: value(observer, f"SELECT pg_blocking_pids({pids[1]})") == pids[:1], "the wait is seen")
        assert value(observer, "SELECT array_agg(pid) FROM pg_locks WHERE NOT granted") == pids[1:]
        shown = f"SELECT array_agg(wait_event_type) FROM pg_stat_activity WHERE pid = {pids[1]}"
        assert value(observer, shown) == ["Lock"]
        assert value(observer, f"SELECT pg_cancel_backend({pids[1]})") and waiting.result() == "57014"
    assert value(observer, f"SELECT pg_terminate_backend({pids[0]})")
    wait_closed(holder)
    assert value(waiter, "UPDATE t SET n = n + 2 RETURNING n") == 2
    assert value(observer, f"SELECT state FROM pg_stat_activity WHERE pid = {pids[1]}") == "idle"
    observer.execute(f"CREATE ROLE {database_name}_clerk")
    observer.execute(f"SET ROLE {database_name}_clerk")
    assert failure(observer, f"SELECT pg_terminate_backend({pids[1]})") == "42501"


def test_every_partition_returns_to_its_home_after_a_failover(start_cluster):
    cluster = start_cluster(regions=[US, EU, AP])
    at(cluster, US, "postgres").connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" REGIONS "{EU}", "{AP}"')
    at(cluster, US).connect().execute("CREATE TABLE t (n int) LOCALITY GLOBAL")

    def has_temporary_primary() -> bool:
        return "sql@shop" in str([it for it in cluster.json("alarms", node=EU)["alarms"] if "temporary" in str(it)])

    cluster.fault("kill", US)
    wait_until(lambda: not refusal(at(cluster, EU)), "a client connects")
    at(cluster, EU).connect().execute("INSERT INTO t VALUES (1)")
    wait_until(has_temporary_primary, "an alarm shows the failover")
    cluster.fault("start", US)
    wait_until(lambda: not has_temporary_primary(), "all partitions are back", timeout_s=120)


def test_the_log_has_failed_and_slow_statements_without_their_values(nodes):
    server = serve_sql(node := nodes.init(US), "slow_statement_ms = 100")
    node.start().cli("audit", "enable")
    client = create_shop(server)
    client.execute(f"SELECT pg_sleep(0.2), '{SECRET}'")
    assert failure(client, f"SELECT '{SECRET}'::int") == "22P02"
    log = node.log
    wait_until(lambda: "22P02" in log.read_text(), "the log has the failure")
    assert "a SQL statement was slow" in log.read_text() and SECRET not in log.read_text()
    wait_until(lambda: "CREATE TABLE t" in node.cli("audit", "log"), "the audit log has the DDL")


def test_a_copy_of_restricted_rows_is_refused_in_an_ordinary_table(regional):
    regional[US].alter(f'ADD SUPER REGION europe VALUES "{EU}"')
    client = regional[EU].connect()
    client.execute(f'CREATE TABLE people (name text) LOCALITY REGIONAL BY TABLE IN "{EU}"')
    client.execute("INSERT INTO people VALUES ('x')")
    assert failure(client, "CREATE TABLE copy AS TABLE people") == "42501"
    assert failure(client, "TABLE copy") == "42P01"


@pytest.mark.short
def test_redis_rules_open_a_database_only_if_they_say_so(nodes):
    server = serve_sql(node := nodes.init(US))
    node.start()
    create_shop(server).close()
    for name, rules in {"ann": "+@all ~s*", "bob": "+@all -@dangerous ~*"}.items():
        node.cli("user", "set", name, f"on >secret {rules}")
    assert "permission denied" in refusal(replace(server, name="shop", user="ann"), password="secret")
    assert failure(replace(server, user="bob").connect(password="secret"), "DROP DATABASE shop") == "42501"


def test_the_search_for_blockers_takes_no_round_trip_for_each_pair_of_sessions(start_cluster):
    """With one for each of the 1,600 pairs, the query would take six minutes."""
    cluster = start_cluster(regions=[US, EU, AP])
    *_idle, observer = (at(cluster, AP, "postgres").connect() for _ in range(40))
    observer.execute("SET statement_timeout = '1min'")
    pairs = "pg_stat_activity waiting JOIN pg_stat_activity blocker ON blocker.pid = ANY (pg_blocking_pids(waiting.pid))"
    assert value(observer, f"SELECT count(*) FROM {pairs}") == 0
