"""JSON documents in a cluster: partitions, the ledger, failover, backups, feeds, erasure, HTTP and RDB files."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Cluster, Node, wait_until
from migration import failures, transfer, url

REGIONS = ("us-east", "eu-west")


def run(client: redis.Redis, *lines: str) -> Any:
    """Returns the last reply."""
    return [client.execute_command(*line.split()) for line in lines][-1]


@pytest.fixture
def client(server: Node) -> redis.Redis:
    client = redis.Redis(host="127.0.0.1", port=server.port, decode_responses=True, socket_timeout=300, retry=None)
    wait_until(lambda: run(client, "JSON.SET ready $ 1", "DEL ready"), "the node has the newest format level")
    return client


@pytest.mark.short
def test_changes_during_a_partition_merge_or_can_be_restored(cluster: Cluster, node: Node, tmp_path: Path) -> None:
    us, eu = map(cluster.redis, REGIONS)
    run(us, 'JSON.SET d $ {"visits":0,"tags":["a"],"address":{"floor":1},"plan":null}')
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    run(us, "JSON.NUMINCRBY d visits 2", 'JSON.ARRINSERT d tags 0 "us"', 'JSON.SET d address {"floor":5}', "JSON.SET d plan [1,2]")
    run(eu, "JSON.NUMINCRBY d visits 3", 'JSON.ARRAPPEND d tags "eu"', "JSON.NUMINCRBY d address.floor 1", "JSON.SET d address.zip 7")
    cluster.fault("kill", "eu-west")
    cluster.fault("start", "eu-west")
    wait_until(lambda: run(eu, "JSON.SET d plan [3]"), "eu-west takes writes")
    cluster.fault("heal")
    cluster.wait_converged()
    merged = '{"visits":5,"tags":["us","a","eu"],"address":{"floor":5},"plan":[3]}'
    assert [run(us, "JSON.GET d"), run(eu, "WITH READ quorum(2) JSON.GET d")] == [merged] * 2

    ledgers = [cluster.http("GET", "/v1/conflicts", node=region)[1]["conflicts"] for region in REGIONS]
    first, second = (sorted((it["field"], it["loser"]["value"], it["id"]) for it in ledger) for ledger in ledgers)
    assert first == second
    assert [loss[:2] for loss in first] == [("$.address.floor", "+1"), ("$.address.zip", "7"), ("$.plan", "[1,2]")]
    for *_, loss in first:
        cluster.cli("conflicts", "restore", loss)

    cluster.cli("backup", "--region", "us-east", "--to", str(tmp_path / "backup"))
    subprocess.run([node.program, "restore", "--config", node.config, "--from", tmp_path / "backup"], check=True, timeout=120)
    node.start()
    assert run(node.redis(), "JSON.GET d") == '{"visits":5,"tags":["us","a","eu"],"address":{"floor":6,"zip":7},"plan":[1,2]}'


def test_forwarded_writes_work_and_stranded_ones_are_replayed(cluster: Cluster) -> None:
    cluster.create_table("t", "--home", "eu-west", "--failover", "manual")
    us, eu = map(cluster.redis, REGIONS)
    wait_until(lambda: run(us, 'JSON.SET t:d $ {"n":0,"l":[0],"old":1,"both":0}'), "the table takes writes")
    assert [run(us, "WITH ID once JSON.NUMINCRBY t:d $.n 1") for _ in range(2)] == ["[1]"] * 2
    assert run(cluster.redis("us-east", protocol=3), "JSON.NUMINCRBY t:d $.n 1") == [2]
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    run(eu, 'JSON.SET t:d o {"b":[1],"a":2}', "JSON.NUMINCRBY t:d n 5", "JSON.ARRAPPEND t:d l {} 2", "JSON.DEL t:d old")
    run(eu, "JSON.SET t:d l[0] 9", "JSON.SET t:d both 1")
    wait_until(lambda: cluster.run("home", "take", "t", "--to", "us-east", "--accept-loss").returncode == 0, "the failover")
    wait_until(lambda: run(us, "JSON.SET t:d both 2"), "the new primary takes writes")
    cluster.fault("heal")
    wait_until(lambda: len(cluster.http("GET", "/v1/stranded-writes")[1]["writes"]) == 6, "six stranded writes", 120)
    cluster.run("stranded", "replay")
    expected = '{"n":7,"l":[0,{},2],"both":2,"o":{"b":[1],"a":2}}'
    assert run(us, "JSON.GET t:d") == expected
    wait_until(lambda: run(eu, "JSON.GET t:d") == expected, "the former primary rolls back")
    left = cluster.cli("stranded", "list")
    assert "(set $.l[#02000000] in t:d: 9)" in left and "JSON.SET t:d $.both 1" in left


def test_feeds_have_one_change_for_each_path_and_hide_erased_documents(server: Node, client: redis.Redis) -> None:
    def events(*options: str) -> list[dict[str, Any]]:
        done = server.run("changes", "t", *options)
        assert done.returncode == 0, done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]

    assert server.run("table", "create", "t").returncode == 0
    cursor = events("--records")[-1]["cursor"]
    run(client, 'JSON.SET t:d $ {"z":[1],"a":{"n":1}}', 'JSON.ARRAPPEND t:d z {"x":"secret-of-ann"}')
    run(client, "JSON.NUMINCRBY t:d a.n 2", "JSON.DEL t:d a")
    assert [(it["op"], it["element"], it.get("value")) for it in events("--cursor", cursor) if it["event"] == "change"] == [
        ("set", "$", '{"z":[1],"a":{"n":1}}'),
        ("append", "$.z", '{"x":"secret-of-ann"}'),
        ("increment", "$.a.n", "2"),
        ("remove", "$.a", None),
    ]
    for options in (["--snapshot"], ["--records", "--cursor", cursor]):
        record = [it for it in events(*options) if it["event"] == "record"][-1]
        assert (record["type"], record["replace"], record["value"]) == ("ReJSON-RL", True, run(client, "JSON.GET t:d"))

    assert server.run("erase", "t:d").returncode == 0
    assert not client.exists("t:d") and "secret" not in str(events("--cursor", cursor))
    assert "purged" in server.run("erase", "purge").stdout
    server.stop()
    assert not [file for file in server.directory.rglob("*") if file.is_file() and b"secret-of-ann" in file.read_bytes()]


def test_http(server: Node, client: redis.Redis) -> None:
    for request, status, reply in [
        ("GET /json", 404, None),
        ('PUT /json?if=absent {"z":1.50,"l":[]}', 204, None),
        ("PUT /json?if=absent 1", 409, None),
        ("PUT /json?path=$.x.y 1", 404, None),
        ("PUT /json?path=$.x {", 400, None),
        ("GET /json?path=z", 400, None),
        ('PATCH /json {"n":1,"x":2}', 204, None),
        ("POST /json/increment?path=$.n 2", 200, [3]),
        ("POST /json/append?path=$.* {}", 200, [None, 1, None, None]),
        ("DELETE /json?path=$.x", 200, {"removed": True}),
        ("GET /json?path=$.l", 200, [[{}]]),
        ("GET /json", 200, {"z": 1.5, "l": [{}], "n": 3}),
        ("GET ?limit=9", 200, {"key": "d", "type": "ReJSON-RL", "value": '{"z":1.50,"l":[{}],"n":3}', "ttl_ms": None}),
    ]:
        method, path, *body = request.split()
        answer = server.http(method, f"/v1/tables/default/records/d{path}", {"Content-Type": "application/json"}, *body)
        assert answer[0] == status and reply in (None, answer[1]), (request, answer)
    for name in ("If-Match", "If-None-Match"):
        assert server.http("PUT", "/v1/tables/default/records/d/json", {"Content-Type": "application/json", name: "*"}, "1")[0] == 400


def test_several_assignments_see_each_other_and_fail_together(client: redis.Redis) -> None:
    run(client, "JSON.MSET d $ [1,2,3] d $[1] [4] d $[1][-1] 5", "JSON.MSET d $[0] 0 d $[?@==0||@==3] 6")
    [refusal] = client.pipeline().execute_command("JSON.MSET e $ 1 d $ [] d $[0] 7").execute(raise_on_error=False)
    assert "out of range" in str(refusal) and run(client, "JSON.MGET d e .") == ["[6,[5],6]", None]


def test_events_permissions_scripts_and_databases(server: Node, client: redis.Redis) -> None:
    client.config_set("notify-keyspace-events", "Kgd")
    listener, second = client.pubsub(), redis.Redis(host="127.0.0.1", port=server.port, db=1, decode_responses=True)
    listener.subscribe("__keyspace@1__:k")
    assert listener.get_message(timeout=30)["type"] == "subscribe"
    run(second, "JSON.MSET k $ [1,[]] other $ 2", "JSON.ARRPOP k")
    assert second.eval("return redis.call('JSON.NUMINCRBY', KEYS[1], '$[0]', 1)", 1, "k") == "[2]"
    assert [run(it, "JSON.MGET k other .") for it in (client, second)] == [[None, None], ["[2]", "2"]]
    assert run(second, "JSON.DEBUG MEMORY k") == 3 and sorted(second.scan(_type="ReJSON-RL")[1]) == ["k", "other"]
    run(second, "JSON.FORGET k")
    events = ["json.set", "json.arrpop", "json.numincrby", "json.del", "del"]
    assert [listener.get_message(timeout=30)["data"] for _ in events] == events

    run(client, "ACL SETUSER ann on >secret-of-ann ~k %R~r +@json")
    allowed = ["JSON.MSET k $ 1", "JSON.MGET k r $", "JSON.DEBUG MEMORY r"]
    refused = ["JSON.MSET k $ 1 r $ 1", "JSON.MGET k x $", "JSON.DEBUG MEMORY x", "JSON.DEL r", "GET k"]
    assert [line for line in allowed + refused if run(client, f"ACL DRYRUN ann {line}") == "OK"] == allowed


def test_a_document_of_several_entries_is_exported_and_imported(server: Node, client: redis.Redis, tmp_path: Path) -> None:
    text = json.dumps({"n" * 400: list(range(30_000)), "text": "x" * (7 << 20)}, separators=(",", ":"))
    assert client.execute_command("JSON.SET", "d", "$", text)
    with pytest.raises(redis.ResponseError, match="TOOLARGE"):
        client.execute_command("JSON.SET", "d", "$.more", json.dumps("x" * (1 << 20)))
    with pytest.raises(redis.ResponseError, match="atomically"):
        client.execute_command("JSON.SET", "d", "$", text)
    address, file = url(server.port), tmp_path / "all.rdb"
    subprocess.run([server.program, "export", "--from", address, "--to", file], check=True, timeout=300)
    # Without the module, Redis can check the items of a value, but not load it.
    subprocess.run(["redis-check-rdb", file], check=True, timeout=60)
    client.flushall()
    subprocess.run([server.program, "import", "--from", file, "--to", address], check=True, timeout=300)
    is_equal = run(client, "JSON.GET d") == text
    assert is_equal


def test_an_append_only_file_fails_the_documents_whose_state_is_uncertain(server: Node, client: redis.Redis) -> None:
    lines = [f'JSON.SET {key} $ {{"x":1,"y":2}}' for key in "abc"] + ["JSON.DEL a $.x", "JSON.DEL b $.*", "JSON.SET c $ 1 NX"]
    file = b"".join(redis.Connection().pack_commands(line.split() for line in lines))
    result = transfer("import", "--from", "-", "--to", url(server.port), piped=file, status=1)
    assert list(failures(result)) == ["b", "c"] and run(client, "JSON.MGET a b c .") == ['{"y":2}', None, None]


def test_a_read_of_several_documents_reaches_all_shards(start_cluster: Callable[..., Cluster]) -> None:
    client = start_cluster(regions=("us-east",), options=("--shards", "2")).redis("us-east")
    wait_until(lambda: run(client, "JSON.SET a $ [1]", "JSON.SET b $ [2]"), "both shards take writes")
    assert run(client, "JSON.MGET a missing b $[0]") == ["[1]", None, "[2]"]
    assert [run(client, f"JSON.NUMINCRBY {key} [0] 1") for key in "ab"] == ["2", "3"]
