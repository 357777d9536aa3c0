"""Conditions between regions, `SCRIPT KILL`, `ACL LOG` and `everydb`. test_data_types_compared.py compares replies with Redis 8."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, Node, wait_until
from redis.exceptions import AuthenticationError, NoPermissionError, ResponseError


def test_one_region_wins_a_condition_on_a_key_with_a_home(cluster: Cluster) -> None:
    cluster.cli("table", "create", "locks", "--writers", "consensus")
    clients = [cluster.redis(region) for region in cluster.regions]
    assert clients[1].execute_command("MSETEX", 2, "locks:a", "free", "locks:b", "held", "NX", "EX", 1000)
    with ThreadPoolExecutor() as pool:
        for line in ("SET locks:a held IFEQ free", "DELIFEQ locks:a held", "DELEX locks:b IFEQ held"):
            assert sum(map(bool, pool.map(lambda it, line=line: it.execute_command(*line.split()), clients))) == 1
    assert clients[2].exists("locks:a", "locks:b") == 0


@pytest.mark.parametrize("call", ["'SET', KEYS[1], 1", "'GET', KEYS[1]"])
@pytest.mark.parametrize("changes_tables", [False, True])
def test_a_killed_script_writes_nothing(server: Node, call: str, changes_tables: bool) -> None:
    client = server.redis()
    with ThreadPoolExecutor() as pool:
        script = pool.submit(server.redis().eval, f"redis.call({call}) while true do pcall(function() while true do end end) end", 1, "a")
        # A long write is normally repeated after a change of the tables.
        for number in range(3 if changes_tables else 0):
            assert server.run("table", "create", f"other{number}").returncode == 0
        wait_until(lambda: client.pipeline(transaction=False).script_kill().execute(raise_on_error=False) == [True], "it is killed")
        with pytest.raises(ResponseError, match="killed by user"):
            script.result()
    assert client.eval("for i = 1, 3e6 do end return redis.call('EXISTS', KEYS[1])", 1, "a") == 0
    with pytest.raises(ResponseError, match="NOTBUSY"):
        client.script_kill()


def test_a_killed_script_is_not_forwarded_again(cluster: Cluster) -> None:
    cluster.create_table("jobs", "--home", "eu-west")
    sender, primary = cluster.redis("us-east"), cluster.redis("eu-west")
    sender.set("jobs:a", 0)
    with ThreadPoolExecutor() as pool:
        script = pool.submit(sender.eval, "redis.call('INCR', KEYS[1]) while true do end", 1, "jobs:a")
        # The first change gives the script time to begin. The second begins a new term, so the primary refuses older requests.
        cluster.create_table("other")
        cluster.cli("table", "alter", "jobs", "--ack", "majority", node="eu-west")
        wait_until(primary.script_kill, "it is killed")
        with pytest.raises(ResponseError, match="killed by user"):
            script.result()
    assert sender.incr("jobs:a") == 1


def ann(server: Node, db: int = 0) -> redis.Redis:
    return redis.Redis(host="127.0.0.1", port=server.port, username="ann", password="secret", db=db, retry=None)


def test_refusals_are_logged_for_those_who_may_see_all_keys(server: Node) -> None:
    admin, client = server.redis(), ann(server)
    admin.execute_command("ACL SETUSER ann on >secret +@all -hset ~a*")
    for line in ("MGET a b", "HSET a f v", "PUBLISH news x", "GET b", "ACL LOG", "ACL LOG RESET"):
        with pytest.raises(NoPermissionError):
            client.execute_command(*line.split())
    with pytest.raises(ResponseError):
        client.eval("return redis.call('GET', 'b')", 0)
    with pytest.raises(AuthenticationError):
        client.auth("ann", username="secret")
    assert [tuple(it[name] for name in ("count", "reason", "context", "object", "username")) for it in admin.acl_log()] == [
        (1, "auth", "toplevel", "AUTH", "(unknown)"),
        (1, "command", "lua", "eval", "ann"),
        (2, "key", "toplevel", "b", "ann"),
        (1, "channel", "toplevel", "news", "ann"),
        (1, "command", "toplevel", "hset", "ann"),
    ]
    assert [it["client-info"]["user"] for it in admin.acl_log(1)] == ["ann"]
    assert admin.acl_log_reset() and admin.acl_log() == []


def test_patterns_apply_in_other_databases_only_on_request(server: Node) -> None:
    admin, client = server.redis(), ann(server, 3)
    admin.execute_command("ACL SETUSER ann on >secret +@all ~a* alldbs")
    admin.set("db3:b", 1)
    for rule in ("alldbs", "noeverydb"):
        admin.execute_command("ACL", "SETUSER", "ann", rule)
        with pytest.raises(NoPermissionError):
            client.set("a", 1)
        admin.execute_command("ACL", "SETUSER", "ann", "everydb")
        assert client.execute_command("MSETEX", 1, "a", "b") and client.keys() == [b"a"]
        assert client.eval("return redis.call('GET', 'a')", 0) == b"b"
        for key in ("b", "db4:a"):
            with pytest.raises(NoPermissionError):
                client.get(key)
    admin.execute_command("ACL SETUSER ann ~d*")
    for database, key in [(3, "b"), (0, "db3:b")]:
        with pytest.raises(NoPermissionError):
            ann(server, database).get(key)
