"""Global fields replicate to every region, and all other fields stay."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from canaries import ALSO_INSIDE, INSIDE, MARKER, OUTSIDE, REGIONS, Scene
from harness import Cluster, wait_until


def wait_local(scene: Scene, key: str, field: str, value: str | None) -> None:
    """Waits until us-east answers with this value from its own copy."""
    client = scene.cluster.redis(OUTSIDE, single_connection_client=True)

    def is_local() -> bool:
        return client.hget(key, field) == value and "does not store" not in str(
            client.execute_command("RECEIPT", "LAST")
        )

    wait_until(is_local, f"us-east has {field} of {key}", 120)


def test_global_fields_are_everywhere_and_others_are_withheld(scene: Scene) -> None:
    cluster = scene.cluster
    cluster.create_table("customers", "--within", "eu", "--global-fields", "plan,visits")
    inside, outside = cluster.redis(INSIDE), cluster.redis(OUTSIDE)
    inside.hset("customers:1", mapping={"plan": "pro", "address": scene.canary()})
    inside.hset("customers:2", "address", scene.canary())
    inside.hset(f"customers:{MARKER}", "plan", "pro")
    inside.expire("customers:2", 1000)
    assert (inside.dbsize(), len(inside.keys()), inside.hlen("customers:1")) == (3, 3, 2)
    scene.settle()
    wait_local(scene, "customers:1", "plan", "pro")

    cluster.fault("cut", OUTSIDE)
    assert outside.hmget("customers:1", "plan", "visits") == ["pro", None]
    assert (outside.exists("customers:2"), outside.exists("customers:3"), outside.type("customers:2")) == (1, 0, "hash")
    assert 0 < outside.ttl("customers:2") <= 1000
    assert cluster.http("GET", "/v1/tables/customers/records/1/fields/plan", node=OUTSIDE)[1]["value"] == "pro"
    for words in (
        ("HGET", "customers:1", "address"),
        ("HGET", "customers:3", "address"),
        ("HMGET", "customers:1", "plan", "address"),
        ("HGETALL", "customers:1"),
        ("HLEN", "customers:1"),
        ("HSET", "customers:1", "plan", "free", "address", scene.canary()),
    ):
        with pytest.raises(redis.ResponseError, match="^ELSEWHERE.*global_fields=plan,visits") as refused:
            outside.execute_command(*words)
        assert MARKER not in str(refused.value)
    with pytest.raises(redis.ResponseError, match="key_names=opaque"):
        outside.hget(f"customers:{MARKER}", "plan")
    cluster.fault("heal")

    wait_until(lambda: outside.hset("customers:1", "visits", 0) is not None, "the write is forwarded")
    for count in range(1, 21):
        assert (outside.hincrby("customers:1", "visits"), outside.hget("customers:1", "visits")) == (count, str(count))
    assert (outside.delete("customers:2"), outside.exists("customers:2")) == (1, 0)
    scene.settle()
    assert (inside.hmget("customers:1", "plan", "visits"), inside.exists("customers:2")) == (["pro", "20"], 0)
    assert scene.found_in(OUTSIDE) == []


def test_the_list_of_global_fields_changes_online(start_cluster: Callable[..., Cluster]) -> None:
    scene = Scene(start_cluster(regions=REGIONS, nodes_per_region=2, options=("--rtt-scale", "0.1")))
    cluster, count = scene.cluster, 2100
    cluster.create_table("customers", "--within", "eu")
    pipeline, outside = (cluster.redis(INSIDE).pipeline(transaction=False), cluster.redis(OUTSIDE))
    for number in range(count):
        pipeline.hset(f"customers:{number}", mapping={"plan": number, "city": "Rome", "address": scene.canary()})
    pipeline.execute()
    scene.settle()
    for fields in ("plan", "city,plan"):
        cluster.cli("table", "alter", "customers", "--global-fields", fields, node=OUTSIDE)
        field = fields.partition(",")[0]
        assert all(outside.hget(f"customers:{number}", field) for number in range(0, count, 50)), "never nil"
        wait_local(scene, "customers:7", field, "7" if field == "plan" else "Rome")
    reads = outside.pipeline(transaction=False)
    for number in range(count):
        reads.hmget(f"customers:{number}", "plan", "city")
    assert reads.execute() == [[str(number), "Rome"] for number in range(count)]

    def is_copied() -> bool:
        """Reads the hidden key, to see what us-east stores."""
        return bool(outside.execute_command("WITH", "RAWKEYS", "HEXISTS", "customers:7\0global\0", "city"))

    assert is_copied()
    cluster.cli("table", "alter", "customers", "--global-fields", "none", node=OUTSIDE)
    with pytest.raises(redis.ResponseError, match="^ELSEWHERE"):
        outside.hget("customers:7", "city")
    wait_until(lambda: not is_copied(), "the copy is removed", 90)
    assert scene.found_in(OUTSIDE) == []


@pytest.mark.short
def test_a_failover_discards_a_write_in_the_copy_too(scene: Scene) -> None:
    cluster = scene.cluster
    cluster.create_table(
        "customers", "--within", "eu", "--global-fields", "plan", "--home", INSIDE, "--failover", "manual"
    )
    inside = cluster.redis(INSIDE)
    wait_until(lambda: inside.hset("customers:1", "plan", "free"), "the table has a primary")
    scene.settle()
    wait_local(scene, "customers:1", "plan", "free")
    cluster.fault("cut", INSIDE)
    inside.hset("customers:1", "plan", "stranded")
    take = ("home", "take", "customers", "--to", ALSO_INSIDE, "--accept-loss")
    wait_until(lambda: cluster.run(*take, node=ALSO_INSIDE).returncode == 0, "the failover completes")
    cluster.fault("heal")
    scene.settle()
    wait_local(scene, "customers:1", "plan", "free")
    read_copy = ("WITH", "RAWKEYS", "HGET", "customers:1\0global\0", "plan")
    wait_until(lambda: inside.execute_command(*read_copy) == "free", "the old primary rolls its copy back")
    wait_until(lambda: "customers:1" in cluster.cli("stranded", "list"), "the write is listed")
    assert "global" not in cluster.cli("stranded", "list")
    cluster.cli("stranded", "replay", node=ALSO_INSIDE)
    wait_local(scene, "customers:1", "plan", "stranded")


def test_a_moved_record_can_be_erased_and_backups_name_global_fields(scene: Scene, tmp_path: Path) -> None:
    cluster = scene.cluster
    cluster.create_table("users", "--partitioned")
    cluster.create_table("users:eu", "--within", "eu", "--global-fields", "plan")
    cluster.create_table("users:us", "--placement", OUTSIDE)
    for number in (1, 2):
        cluster.redis(INSIDE).hset(f"users:eu:{number}", mapping={"plan": "pro", "name": "Ann"})
    done = cluster.run("record", "move", "users:eu:1", "users:eu:9", "--to", "us", "--erase", "--json")
    assert done.returncode == 1 and "cannot move users:eu:9" in done.stderr
    moved, erasure = map(json.loads, done.stdout.splitlines())
    assert (moved["to"], erasure["tables"]) == ("users:us:1", ["users:eu"])
    assert "purged" in cluster.cli("erase", "purge")
    for region, keys in ((INSIDE, ["users:eu:2"]), (OUTSIDE, ["users:us:1"])):
        assert (cluster.redis(region).keys(), cluster.redis(region).dbsize()) == (keys, 1)
    text = cluster.cli("backup", "--region", OUTSIDE, "--to", str(tmp_path / "backups"), node=OUTSIDE)
    assert "included only with their global fields, because us-east does not store them: users:eu" in text
