"""Jurisdictions, partitions, moves of records, and fetch on demand."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from canaries import ALSO_INSIDE, INSIDE, OUTSIDE, Scene
from harness import Node, wait_until


def refusal(scene: Scene, *arguments: str) -> str:
    done = scene.cluster.run(*arguments)
    assert done.returncode != 0, done.stdout
    return done.stderr


def test_partitions_of_one_table_have_their_own_regions(scene: Scene) -> None:
    cluster = scene.cluster
    inside, outside = cluster.redis(INSIDE), cluster.redis(OUTSIDE)
    cluster.create_table("users", "--merge", "lww")
    inside.mset({"users:eu:1": "early", "users:br:1": "early"})
    scene.settle()
    cluster.create_table("users:eu", "--within", "eu")
    cluster.create_table("users:us")
    cluster.cli("table", "alter", "users", "--partitioned")
    policy = cluster.json("table", "show", "users:eu")["policy"]
    assert (policy["placement"], policy["within"], policy["merge"]) == ([ALSO_INSIDE, INSIDE], "eu", "lww")

    inside.mset({"users:eu:42": "ann", "{users:eu}:43": "bea", "users:us:7": "joe"})
    scene.settle()
    assert cluster.redis(ALSO_INSIDE).mget("users:eu:1", "users:eu:42", "users:us:7") == ["early", "ann", "joe"]
    assert outside.get("users:us:7") == "joe"
    for words in (("GET", "users:eu:42"), ("SET", "{users:eu}:43", "x"), ("KEYS", "users:eu:*")):
        with pytest.raises(redis.ResponseError, match=r"^ELSEWHERE table users:eu .*within=eu"):
            outside.execute_command(*words)
    wait_until(lambda: sorted(outside.keys("*users*")) == ["users:br:1", "users:us:7"], "us-east deletes its copy")
    assert cluster.http("GET", "/v1/tables/users/records/eu:42", node=INSIDE)[1]["value"] == "ann"
    with pytest.raises(redis.ResponseError, match=r"partitioned=on.*users:eu, users:us"):
        inside.set("users:br:7", "x")
    assert inside.delete("users:br:1") == 1


def test_no_change_breaks_a_jurisdiction(scene: Scene) -> None:
    cluster = scene.cluster
    cluster.create_table("papers", "--within", "eu", "--placement", INSIDE, "--home", INSIDE)
    assert "within=mars: no region is in this jurisdiction" in refusal(
        scene, "table", "create", "a", "--within", "mars"
    )
    assert "needs its parent table" in refusal(scene, "table", "create", "a:eu", "--within", "eu")
    for arguments in (
        ("table", "create", "a", "--within", "eu", "--placement", OUTSIDE),
        ("table", "create", "papers:us", "--within", "anywhere", "--placement", "everywhere"),
        ("table", "alter", "papers", "--placement", "everywhere"),
        ("table", "alter", "papers", "--placement", f"{INSIDE},{OUTSIDE}"),
        ("table", "alter", "papers", "--preset", "leaderless", "--placement", "everywhere"),
        ("table", "drop", "papers"),
        ("region", "set", INSIDE, "--jurisdictions", "uk"),
    ):
        assert "within=eu" in refusal(scene, *arguments), arguments
    for arguments in (
        ("table", "alter", "papers", "--successors", OUTSIDE),
        ("home", "move", "papers", "--to", OUTSIDE),
        ("home", "take", "papers", "--to", OUTSIDE, "--accept-loss"),
    ):
        assert OUTSIDE in refusal(scene, *arguments), arguments

    cluster.fault("kill", INSIDE)
    remove = ("region", "remove", INSIDE, "--anew-in")
    wait_until(lambda: "within=eu" in cluster.run(*remove, OUTSIDE, node=OUTSIDE).stderr, "us-east is refused")
    with pytest.raises(redis.ResponseError, match="ELSEWHERE"):
        cluster.redis(OUTSIDE).set("papers:1", "x")
    wait_until(lambda: cluster.run(*remove, ALSO_INSIDE, node=OUTSIDE).returncode == 0, "eu-central is accepted")
    wait_until(lambda: cluster.redis(ALSO_INSIDE).set("papers:1", "x"), "the table starts over in the jurisdiction")


def test_a_backup_is_restored_only_in_its_jurisdiction(
    scene: Scene, new_node: Callable[..., Node], tmp_path: Path
) -> None:
    cluster, backups = scene.cluster, str(tmp_path / "backups")
    cluster.create_table("users", "--partitioned")
    cluster.create_table("users:eu", "--within", "eu", "--placement", INSIDE, "--global-fields", "plan")
    cluster.redis(INSIDE).hset("users:eu:1", mapping={"plan": "pro", "name": "Ann"})
    cluster.cli("backup", "--region", INSIDE, "--to", backups, node=INSIDE)
    node = new_node("eu-north")
    restore = [node.program, "restore", "--config", node.config, "--from", backups, "--in-place-of", INSIDE]
    assert "within=eu" in subprocess.run(restore, capture_output=True, text=True, timeout=60, check=False).stderr
    node.config.write_text(f'jurisdictions = "eu"\n{node.config.read_text()}')
    subprocess.run(restore, timeout=60, check=True)
    node.start()
    assert wait_until(lambda: node.redis().hgetall("users:eu:1"), "the record") == {"plan": "pro", "name": "Ann"}
    policy = json.loads(node.run("table", "show", "users:eu", "--json").stdout)["policy"]
    assert (policy["placement"], policy["within"], node.redis().dbsize()) == (["eu-north"], "eu", 1)


@pytest.mark.parametrize("placement", ["everywhere", OUTSIDE])
def test_records_move_between_partitions(scene: Scene, placement: str) -> None:
    cluster = scene.cluster
    inside, outside = cluster.redis(INSIDE), cluster.redis(OUTSIDE)
    cluster.create_table("users", "--partitioned")
    cluster.create_table("users:eu", "--within", "eu")
    cluster.create_table("users:us", "--placement", placement)
    fields = {f"field{number}": str(number) for number in range(200)}
    inside.hset("users:eu:h", mapping=fields)
    inside.set("users:eu:s", "ann", pxat=4_000_000_000_123)
    inside.rpush("users:eu:l", "b", "a", "b")
    inside.sadd("users:eu:t", "a", "b")
    inside.zadd("users:eu:z", {"a": 0.1, "b": float("inf")})
    keys = [f"users:eu:{name}" for name in "hsltz"]
    assert "stored only in" in cluster.run("record", "move", keys[0], "--to", "us", node=OUTSIDE).stderr
    moves = cluster.cli("record", "move", *keys, "--to", "users:us", "--json").splitlines()
    assert [json.loads(move)["atomic"] for move in moves] == [placement == "everywhere"] * 5
    scene.settle()
    assert cluster.redis(ALSO_INSIDE).exists(*keys) == 0
    assert (outside.hgetall("users:us:h"), outside.pexpiretime("users:us:s")) == (fields, 4_000_000_000_123)
    assert (outside.lrange("users:us:l", 0, -1), outside.smembers("users:us:t")) == (["b", "a", "b"], {"a", "b"})
    assert dict(outside.zrange("users:us:z", 0, -1, withscores=True)) == {"a": 0.1, "b": float("inf")}

    # This is the state after an interruption between the copy and the deletion.
    outside.hset("users:us:1", mapping=fields)
    outside.set("users:us:2", "other")
    inside.hset("users:eu:1", mapping=fields)
    inside.set("users:eu:2", "ann")
    scene.settle()
    cluster.cli("record", "move", "users:eu:1", "--to", "us")
    assert "--replace" in refusal(scene, "record", "move", "users:eu:2", "--to", "us")
    cluster.cli("record", "move", "users:eu:2", "--to", "us", "--replace")
    assert "no such record" in refusal(scene, "record", "move", "users:eu:3", "--to", "us")
    assert "no partition" in refusal(scene, "record", "move", "users:eu:3", "--to", "br")
    scene.settle()
    assert (inside.exists("users:eu:1", "users:eu:2"), outside.get("users:us:2")) == (0, "ann")


def test_other_regions_fetch_on_demand_and_store_nothing(scene: Scene) -> None:
    cluster = scene.cluster
    cluster.create_table("notes", "--within", "eu", "--outside", "forward")
    cluster.create_table("seats", "--within", "eu", "--outside", "forward", "--home", ALSO_INSIDE)
    cluster.create_table("papers", "--within", "eu")
    outside, key, value = cluster.redis(OUTSIDE), scene.key("notes"), scene.canary()
    assert outside.set(key, value) and outside.get(key) == value
    assert cluster.http("GET", f"/v1/tables/notes/records/{key[6:]}", node=OUTSIDE)[1]["value"] == value
    wait_until(lambda: outside.set("seats:n", 0), "seats has a primary")
    assert outside.pipeline().incr("seats:n").get("seats:n").ping().execute() == [1, "1", True]
    assert outside.pipeline(transaction=False).incr("seats:n").incr("seats:n").execute() == [2, 3]
    assert [outside.execute_command("WITH", "ID", "once", "INCR", "seats:n") for _ in range(2)] == [4, 4]
    assert outside.execute_command("WITH", "READ", "strong", "GET", "seats:n") == "4"
    assert "does not store table seats" in str(outside.execute_command("RECEIPT", "LAST"))
    for words in (("MGET", key, "papers:1"), ("EVAL", "return 1", 1, key), ("BLPOP", key, 1), ("KEYS", "notes:*")):
        with pytest.raises(redis.ResponseError, match="^ELSEWHERE"):
            outside.execute_command(*words)
    for watched, words in ((key, ("GET", key)), (key, ("SET", "local", 1)), ("papers:1", ("GET", "local"))):
        with outside.pipeline() as watching, pytest.raises(redis.ResponseError, match="WATCH is never forwarded"):
            watching.watch(watched)
            watching.multi()
            watching.execute_command(*words).execute()
    assert not outside.exists("local")
    scene.settle()
    assert [place.split()[0] for place in scene.found_in(OUTSIDE)] == ["frames"]

    for failed in (INSIDE, ALSO_INSIDE):
        cluster.fault("cut", OUTSIDE, failed)
        wait_until(lambda: outside.get(key) == value, "the other region answers")
        cluster.fault("heal")
    cluster.fault("cut", OUTSIDE)
    with pytest.raises(redis.ResponseError, match="^UNAVAILABLE.*not executed"):
        outside.get(key)
    cluster.fault("heal")
    wait_until(lambda: cluster.run("table", "alter", "notes", "--outside", "refuse").returncode == 0, "the change")
    wait_until(lambda: "forward" not in cluster.cli("table", "show", "notes", "--json", node=OUTSIDE), "it arrives")
    with pytest.raises(redis.ResponseError, match="^ELSEWHERE"):
        outside.get(key)
