"""What an operator sees of a cluster with two shards: one set of tables, users and routes, one backup, one erasure."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from harness import Node, wait_until
from harness.ports import port_block
from sharded import Sharded, sharded

FIRST, SECOND = "us-east/s0", "us-east/s1"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), ("us-east", "eu-west", "ap-northeast")) as running:
        yield running


def policy(cluster: Sharded, table: str, node: str) -> dict[str, str]:
    return cluster.http("GET", f"/v1/tables/{table}", node=node)[1].get("policy", {})


def test_the_latest_backups_are_listed_by_shard(cluster: Sharded, tmp_path: Path) -> None:
    backup = ("backup", "--region", "us-east", "--to", str(tmp_path), "--shard", "1")
    wait_until(lambda: cluster.run(*backup).returncode == 0, "shard 1 is backed up")
    regions = cluster.http("GET", "/v1/latest-backups", node="eu-west/s0")[1]["regions"]
    assert len(regions) == 6
    known = [it for it in regions if it["latest"] and it["latest"]["location"].startswith(str(tmp_path))]
    assert [(it["region"], it["shard"]) for it in known] == [("us-east", 1)]


def test_the_list_shows_slots_nodes_and_releases(cluster: Sharded) -> None:
    listed = cluster.json("shard", "list", node=SECOND)
    assert (listed["own"], listed["problems"]) == (1, [])
    assert [(it["slots"], len(it["nodes"])) for it in listed["shards"]] == [("0-8191", 3), ("8192-16383", 3)]
    assert all(it["release"] and it["level"] for it in listed["shards"])
    assert cluster.http("GET", "/v1/shards", headers={"Lightcone-Shard": "x"})[0] == 400
    assert "there is no shard 7" in cluster.run("status", "--shard", "7").stderr
    assert cluster.json("status", "--shard", "1")["digest"] == cluster.json("status", node=SECOND)["digest"]


def test_dns_records_and_challenges_reach_every_shard(cluster: Sharded) -> None:
    def values() -> list[list[str]]:
        lists = [cluster.http("GET", "/v1/dns/records", node=node)[1]["records"] for node in (FIRST, SECOND)]
        return [[record["value"] for record in records] for records in lists]

    path = "/v1/dns/challenges/named.test/proof"
    cluster.cli("route", "create", "named", "--name", "named.test", node=SECOND)
    cluster.cli("route", "record", "add", "named.test", "TXT", "kept", node=SECOND)
    assert cluster.http("PUT", path, node=SECOND)[0] == 200 and values() == [["proof", "kept"]] * 2
    assert cluster.http("GET", path, node=SECOND)[1] == {"served": False, "serving": [], "pending": [], "unreachable": []}
    assert cluster.http("DELETE", path, node=SECOND)[0] == 200
    cluster.cli("route", "record", "remove", "named.test", "TXT", node=SECOND)
    cluster.cli("route", "delete", "named")
    assert values() == [[], []]


def test_a_table_is_in_force_in_every_shard_when_the_command_returns(cluster: Sharded) -> None:
    cluster.cli("table", "create", "orders", "--home", "eu-west", node=SECOND)
    assert policy(cluster, "orders", FIRST) == policy(cluster, "orders", SECOND) != {}
    cluster.cli("home", "move", "orders", "--to", "us-east", node=SECOND)
    assert [policy(cluster, "orders", node)["writers"] for node in (FIRST, SECOND)] == ["home(us-east)"] * 2
    cluster.cli("table", "create", "scratch")
    cluster.cli("table", "drop", "scratch")
    assert policy(cluster, "scratch", SECOND) == {}


def test_a_placement_holds_in_every_shard(cluster: Sharded) -> None:
    cluster.cli("table", "create", "papers", "--placement", "eu-west")
    for shard in (0, 1):
        key = cluster.key(shard, "papers:")
        assert wait_until(lambda key=key: cluster.redis("eu-west/s0").set(key, "secret"), "eu-west holds the table")
        with pytest.raises(redis.ResponseError, match="ELSEWHERE"):
            cluster.redis(FIRST).get(key)
    sizes = lambda: cluster.http("GET", "/v1/table-sizes", node="eu-west/s1")[1]["tables"]
    wait_until(lambda: [it["records"] for it in sizes() if it["table"] == "papers"] == [2], "both shards are counted")


def test_values_in_another_shard_are_not_collapsed_without_consent(cluster: Sharded) -> None:
    cluster.create_table("notes", "--merge", "siblings")
    key = cluster.key(1, "notes:")
    cluster.fault("cut", "us-east")
    cluster.redis(FIRST).set(key, "a")
    cluster.redis("eu-west/s0").set(key, "b")
    cluster.fault("heal")
    preview = cluster.http("PATCH", "/v1/tables/notes?dry_run", {"merge": "typed"})[1]
    assert preview["would_collapse"]["keys"] == 1
    status, problem = cluster.http("PATCH", "/v1/tables/notes", {"merge": "typed"})
    assert status == 409 and "shard 1" in problem["detail"] and policy(cluster, "notes", FIRST)["merge"] == "siblings"
    assert cluster.http("PATCH", "/v1/tables/notes", {"merge": "typed", "collapse": True})[0] == 200
    assert policy(cluster, "notes", SECOND)["merge"] == "typed"


def test_users_have_the_same_permissions_in_every_shard(cluster: Sharded) -> None:
    cluster.redis(SECOND).execute_command("ACL", "SETUSER", "ann", "on", ">a-long-password-1", "+@all", "~open:*")
    for node in (FIRST, SECOND):
        ann = cluster.redis(node, username="ann", password="a-long-password-1")
        for shard in (0, 1):
            key, closed = cluster.key(shard, "open:"), cluster.key(shard, "closed:")
            assert ann.set(key, 1) and cluster.redis(node).set(closed, 1)
            with pytest.raises(redis.exceptions.NoPermissionError):
                ann.get(closed)
            with pytest.raises(redis.ResponseError, match="(?i)permission"):
                ann.eval("return redis.call('get', ARGV[1])", 1, key, "{" + key + "}")
        assert sorted(ann.keys()) == sorted(cluster.key(shard, "open:") for shard in (0, 1))
    headers = {"Authorization": "Bearer ann:a-long-password-1", "Lightcone-Shard": "1"}
    assert cluster.http("GET", "/v1/conflicts", headers=headers)[0] == 403
    assert cluster.http("DELETE", "/v1/users/ann", node=SECOND)[0] == 200
    with pytest.raises(redis.AuthenticationError):
        cluster.redis(SECOND, username="ann", password="a-long-password-1").ping()


def test_routing_and_session_keys_are_the_same_in_every_shard(cluster: Sharded) -> None:
    assert cluster.http("PUT", "/v1/regions/ap-northeast/drain", node=SECOND)[0] == 200
    assert cluster.http("PUT", "/v1/regions/eu-west/weight", {"weight": 40})[0] == 200
    for node in (FIRST, SECOND):
        regions = cluster.http("GET", "/v1/routes", node=node)[1]["regions"]
        assert regions["ap-northeast"]["drained"] and regions["eu-west"]["weight"] == 40
    assert cluster.http("GET", "/v1/regions/ap-northeast/drain")[1]["drained"]
    assert cluster.http("DELETE", "/v1/regions/ap-northeast/drain")[0] == 200
    old = cluster.redis(SECOND).execute_command("SESSION TOKEN")
    cluster.cli("session", "rotate-key", node=SECOND)
    cluster.cli("session", "rotate-key")
    with pytest.raises(redis.ResponseError, match="TOKEN"):
        cluster.redis(SECOND).execute_command("SESSION RESUME", old)
    assert cluster.redis(FIRST).execute_command("SESSION RESUME", cluster.redis(SECOND).execute_command("SESSION TOKEN"))


def test_features_that_cannot_span_shards_say_why(cluster: Sharded) -> None:
    for method, path in [("PUT", "/v1/reports/r"), ("POST", "/v1/record-moves")]:
        assert "with several shards, because" in cluster.http(method, path, {})[1]["detail"]
    for command in ("conflicts", "rpo"):
        assert "--shard N" in cluster.run(command).stderr
        cluster.cli(command, "--shard", "1")


def requested(listing: dict) -> list[dict]:
    """Leaves out the purges that the restricted tables of other tests have started."""
    return [it for it in listing["erasures"] if it["keys"]]


def test_one_erasure_covers_every_shard(cluster: Sharded) -> None:
    keys = [cluster.key(shard, "person") for shard in (0, 1)]
    for key in keys:
        cluster.redis(FIRST).set(key, "a value to be erased")
    erasure = cluster.json("erase", *keys, "--now", node=SECOND)
    assert erasure["state"] == "purged" and sorted(node["shard"] for node in erasure["nodes"]) == [0, 0, 0, 1, 1, 1]
    assert cluster.redis("eu-west/s0").mget(keys) == [None, None]
    assert not [file for file in cluster.data.rglob("*") if file.is_file() and b"to be erased" in file.read_bytes()]
    assert [it["id"] for it in requested(cluster.http("GET", "/v1/erasures")[1])] == [erasure["id"]]


def test_a_backup_restores_every_shard(cluster: Sharded, tmp_path: Path) -> None:
    cluster.create_table("kept", "--read", "session")
    keys, source = [f"kept:{number}" for number in range(50)], "eu-west/s1"
    for part, options in [(keys[:25], ()), (keys[25:], ("--incremental",))]:
        for key in part:
            cluster.redis(source).set(key, key)
        taken = cluster.json("backup", "--region", "eu-west", "--to", str(tmp_path / "b"), *options, node=source)
    assert [it["kind"] for it in taken["shards"]] == ["increment", "increment"]
    with port_block() as port, ExitStack() as stack:
        first = Node(cluster.program, tmp_path / "first", port, "eu-west")
        second = Node(cluster.program, tmp_path / "second", port + 3, "eu-west", options=("--shard-of", str(first.directory)))

        def restore(node: Node, name: str) -> subprocess.CompletedProcess[str]:
            command = [cluster.program, "restore", "--config", node.config, "--from", tmp_path / name]
            return subprocess.run([*command, "--table", "kept"], capture_output=True, text=True, timeout=60, check=False)

        assert "restore each of" in restore(first, "b").stderr
        assert 'number = 1, slots = "8192-16383"' in restore(second, "b/shard-1").stderr
        first.configure('[shard]\nnumber = 0\nslots = "0-8191"')
        second.configure(f'[shard]\nnumber = 1\nslots = "8192-16383"\nseeds = "127.0.0.1:{port + 2}"')
        for number, node in enumerate((first, second)):
            done = restore(node, f"b/shard-{number}")
            assert done.returncode == 0, done.stderr
            stack.callback(node.stop)
            node.start()
        wait_until(lambda: first.redis().mget(keys) == keys, "the shards find each other")
        assert second.http("GET", "/v1/tables/kept")[1]["policy"]["read"] == "session"


def test_a_failover_in_one_shard_stays_until_the_operator_moves_the_home(cluster: Sharded) -> None:
    cluster.create_table("money", "--home", "eu-west", "--ack", "regions(2)")
    key, client = cluster.key(1, "money:"), cluster.redis(FIRST)
    assert client.incr(key) == 1
    cluster.fault("kill", "eu-west/s1")
    wait_until(lambda: policy(cluster, "money", SECOND)["writers"] != "home(eu-west)", "shard 1 fails over")
    assert client.incr(key) == 2 and policy(cluster, "money", FIRST)["writers"] == "home(eu-west)"
    alarms = lambda: {it["id"] for it in cluster.http("GET", "/v1/alarms", node=FIRST)[1]["alarms"]}
    wait_until(lambda: "region-lost:eu-west@shard-1" in alarms(), "shard 0 shows the alarm of shard 1", 60)
    cluster.cli("table", "alter", "money", "--read", "session")
    assert policy(cluster, "money", SECOND)["read"] == "session"
    cluster.fault("start", "eu-west/s1")
    assert policy(cluster, "money", SECOND)["writers"] != "home(eu-west)"
    wait_until(lambda: cluster.run("home", "move", "money", "--to", "eu-west").returncode == 0, "the home returns")
    assert policy(cluster, "money", SECOND)["writers"] == "home(eu-west)" and client.incr(key) == 3


def erase_without_majority(cluster: Sharded, shard: int, key: str, *options: str) -> str:
    """Returns the command's error."""
    voters = [f"eu-west/s{shard}", f"ap-northeast/s{shard}"]
    cluster.redis(FIRST).set(key, "private")
    for node in voters:
        cluster.fault("kill", node)
    refused = cluster.run("erase", key, *options)
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda node: cluster.fault("start", node), voters))
    return refused.stderr


def test_shard_0_begins_no_erasure_that_another_shard_has_refused(cluster: Sharded) -> None:
    """Otherwise the erasure would count as purged after the removal of the other shard."""
    key, listed = cluster.key(0, "kept"), lambda: [it["id"] for it in cluster.json("erase", "status")["erasures"]]
    before = listed()
    assert "nothing was erased" in erase_without_majority(cluster, 1, key, "--now")
    assert listed() == before and cluster.redis(FIRST).get(key) == "private"


def test_an_erasure_that_only_some_shards_have_begun_fails(cluster: Sharded) -> None:
    key = cluster.key(0, "refused")
    assert "has succeeded in the shards [1]" in erase_without_majority(cluster, 0, key)
    path = "/v1/erasures/" + requested(cluster.http("GET", "/v1/erasures")[1])[-1]["id"]
    wait_until(lambda: cluster.http("GET", path)[1]["state"] == "failed", "the erasure fails", timeout_s=120)
    # Shard 1 has not purged it yet. That must not keep the command from waiting for other erasures.
    assert "failed" in cluster.cli("erase", "purge")
    wait_until(lambda: cluster.http("GET", path)[1]["ended_ms"], "the erasure ends", timeout_s=120)
    erasure = cluster.http("GET", path, node=SECOND)[1]
    assert erasure["state"] == requested(cluster.json("erase", "status"))[-1]["state"] == "failed"
    assert [node["shard"] for node in erasure["nodes"] if node["state"] == "failed"] == [0]
    assert cluster.http("GET", "/v1/erasures/0123456789abcdef")[0] == 404
    assert cluster.json("erase", key, "--now")["state"] == "purged" and cluster.redis(FIRST).get(key) is None


def test_a_shard_that_was_down_raises_an_alarm_and_catches_up(cluster: Sharded) -> None:
    for region in cluster.regions:
        cluster.fault("kill", f"{region}/s1")
    refused = cluster.run("table", "create", "late")
    assert "nothing was changed" in refused.stderr and policy(cluster, "late", FIRST) == {}
    status, problem = cluster.http("PUT", "/v1/users/bob", {"rules": ["on", ">a-long-password-2", "+@all", "~*"]})
    assert status == 503 and "shard 0 has the change, but shard 1 has not copied" in problem["detail"]
    alarms = lambda: {it["id"] for it in cluster.json("alarms")["alarms"]}
    wait_until(lambda: "shard:1@shard-0" in alarms(), "the alarm begins")
    assert cluster.run("shard", "list").returncode == 1
    assert "nothing was erased" in cluster.run("erase", "foo").stderr
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda region: cluster.fault("start", f"{region}/s1"), cluster.regions))
    wait_until(lambda: cluster.redis(SECOND, username="bob", password="a-long-password-2").ping(), "shard 1 copies")


def test_a_table_change_waits_for_a_slow_collapse_in_another_shard(tmp_path: Path) -> None:
    # It runs into the limits of a merge function, which takes up to 40 ms for each key.
    slow = """lua(return function(key, versions)
      local text = string.rep('a', 20000)
      for _ = 1, 40000 do string.find(text, 'b', 1, true) end
    end)"""
    with sharded(tmp_path) as cluster:
        cluster.create_table("notes", "--merge", "siblings")
        tag = cluster.key(1, "tag")
        keys = [f"notes:{{{tag}}}{number}" for number in range(2000)]
        cluster.fault("cut", "us-east")
        for node in (SECOND, "eu-west/s1"):
            cluster.redis(node).mset(dict.fromkeys(keys, node))
        cluster.fault("heal")
        preview = ("table", "alter", "notes", "--merge", "max", "--dry-run")
        for node in (FIRST, "eu-west/s0"):
            wait_until(lambda node=node: cluster.json(*preview, node=node)["would_collapse"]["keys"] == len(keys), "conflicts")
        alter = ["table", "alter", "notes", "--merge", slow, "--collapse", "--at", cluster.url(SECOND)]
        subprocess.run([cluster.program, *alter], check=True, timeout=600)
        wait_until(lambda: cluster.json(*preview)["would_collapse"]["keys"] == 0, "every key was collapsed")


def test_a_single_shard_refuses_nothing(tmp_path: Path) -> None:
    with port_block() as port, ExitStack() as stack:
        node = Node(Path(os.environ["LIGHTCONE"]).resolve(), tmp_path / "node", port, "us-east")
        stack.callback(node.stop)
        node.start()
        assert node.redis().mset({f"k{number}": number for number in range(50)})
        assert "not enabled" in node.run("shard", "list").stdout
        node.stop()
        settings = node.config.read_text()
        node.configure('[shard]\nnumber = 0\nslots = "0-8191"')
        with pytest.raises(AssertionError, match="has keys in other slots"):
            node.start()
        node.config.write_text(settings)
        node.start()
        assert json.loads(node.run("shard", "enable", "--json").stdout)["shards"][0]["slots"] == "0-16383"
        for value in ("enabled", "restarted"):
            assert node.redis().mset({"k1": value, "k2": value})
            assert node.redis().mget("k1", "k2") == [value, value] and node.redis().dbsize() == 50
            node.stop()
            node.start()


def test_a_node_of_another_authority_is_no_shard(tmp_path: Path) -> None:
    with port_block() as port, ExitStack() as stack:
        program = Path(os.environ["LIGHTCONE"]).resolve()
        first, other = (Node(program, tmp_path / f"node-{at}", port + at, "us-east") for at in (0, 3))
        first.configure('[shard]\nnumber = 0\nslots = "0-8191"')
        other.configure(f'[shard]\nnumber = 1\nslots = "8192-16383"\nseeds = "127.0.0.1:{port + 2}"')
        for node in (first, other):
            stack.callback(node.stop)
            node.start()
        wait_until(lambda: "certificate" in other.run("shard", "list").stderr, "the list names the cause")
        with pytest.raises(redis.ResponseError, match="does not have the cluster.s newest tables and users"):
            other.redis().set("foo", 1)
        assert "no known shard owns slots 8192-16383" in first.run("shard", "list").stderr


def test_a_table_that_two_leaders_copy_is_no_conflict(tmp_path: Path) -> None:
    with sharded(tmp_path, ("us-east", "eu-west", "ap-northeast")) as cluster, ThreadPoolExecutor() as threads:
        old = wait_until(lambda: cluster.http("GET", "/status", node=SECOND)[1]["control_plane"]["leader"], "a leader")
        others = [region for region in cluster.regions if region != old]

        def send(number: signal.Signals, *regions: str) -> None:
            for region in regions:
                os.kill(cluster.pid(f"{region}/s1"), number)

        try:
            send(signal.SIGSTOP, *others)
            # Once its majority has expired, the old leader holds a proposal back instead of appending it.
            time.sleep(2)
            created = threads.submit(cluster.http, "POST", "/v1/tables", {"name": "twice"}, f"{old}/s0")
            wait_until(lambda: policy(cluster, "twice", f"{old}/s0"), "shard 0 has the table")
            time.sleep(0.2)
            send(signal.SIGSTOP, old)
            send(signal.SIGCONT, *others)
            wait_until(lambda: policy(cluster, "twice", f"{others[0]}/s1"), "the new leader has copied it")
        finally:
            send(signal.SIGCONT, *cluster.regions)
        status, body = created.result()
        # On a slow machine the proposal times out first.
        assert status < 300 or ("has not copied" in str(body) and "exists" not in str(body)), body
