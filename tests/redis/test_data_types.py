"""Bitmaps, HyperLogLog, geo and field expiry in a cluster: partitions, failover, backups, large values, bitmapist."""

import random
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import bitmapist
import pytest
import redis
from harness import Cluster, Node, wait_until

REGIONS = ("us-east", "eu-west", "ap-northeast")


def fill(client: redis.Redis, prefix: str, share: range) -> None:
    pipeline = client.pipeline(transaction=False)
    for number in share:
        pipeline.setbit(f"{prefix}bits", number, 1)
        pipeline.pfadd(f"{prefix}visitors", *(f"{number}-{it}" for it in range(8)))
        pipeline.geoadd(f"{prefix}places", (number / 100, 45, number))
        pipeline.execute_command("HSETEX", f"{prefix}hash", "EXAT", 4_000_000_000 + number, "FIELDS", 1, number, "v")
    pipeline.execute()


def state(client: redis.Redis, prefix: str = "") -> list:
    return [
        client.bitcount(f"{prefix}bits"),
        client.bitpos(f"{prefix}bits", 0),
        client.pfcount(f"{prefix}visitors"),
        client.geosearch(f"{prefix}places", longitude=1.001, latitude=45, radius=9, unit="km", sort="ASC"),
        client.hexpiretime(f"{prefix}hash", *map(str, range(300))),
    ]


@pytest.mark.short
def test_writes_during_a_partition_merge_and_survive_a_kill_and_a_restore(cluster: Cluster, node: Node, tmp_path: Path) -> None:
    clients = [cluster.redis(region) for region in REGIONS]
    fill(clients[0], "alone:", range(300))
    expected = state(clients[0], "alone:")
    assert expected[:2] == [300, 300] and abs(expected[2] - 2400) < 50 and len(expected[3]) == 23
    cluster.fault("cut", "eu-west")
    for first, client in enumerate(clients):
        fill(client, "", range(first, 300, 3))
    cluster.fault("kill", "eu-west")
    cluster.fault("start", "eu-west")
    cluster.fault("heal")
    cluster.wait_converged()
    assert [state(cluster.redis(region)) for region in REGIONS] == [expected] * 3
    quorum = clients[0].execute_command("WITH", "READ", "quorum(2)", "PFCOUNT", "visitors")
    assert quorum == expected[2]

    clients[0].execute_command("HSETEX", "brief", "PX", 4000, "FIELDS", 1, "f", "v")
    cluster.cli("backup", "--region", "us-east", "--to", str(tmp_path / "backup"))
    subprocess.run([node.program, "restore", "--config", node.config, "--from", tmp_path / "backup"], check=True, timeout=120)
    node.start()
    assert state(node.redis()) == expected
    wait_until(lambda: node.redis().dbsize() == 8 and clients[2].dbsize() == 8, "the expired hash is removed", 60)


def test_forwarded_writes_work_and_stranded_ones_are_replayed(cluster: Cluster) -> None:
    cluster.create_table("t", "--home", "eu-west", "--failover", "manual")
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    wait_until(lambda: us.hset("t:hash", "f", "v"), "the table takes writes")
    counts = [client.bitfield("t:n").incrby("u8", 0, 1).execute() for client in (us, eu, us)]
    assert counts == [[1], [2], [3]]
    assert us.execute_command("HSETEX", "t:brief", "PX", 100, "FIELDS", 1, "f", "v") == 1
    wait_until(lambda: us.dbsize() == 2, "the primary removes the expired hash")
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    eu.setbit("t:bits", 77, 1)
    eu.pfadd("t:visitors", "ann", "bob")
    eu.hexpireat("t:hash", 4_000_000_000, "f")
    wait_until(lambda: cluster.run("home", "take", "t", "--to", "us-east", "--accept-loss").returncode == 0, "the failover")
    cluster.fault("heal")
    wait_until(lambda: len(cluster.http("GET", "/v1/stranded-writes")[1]["writes"]) == 3, "three stranded writes", 120)
    listed = cluster.cli("stranded", "list")
    assert "BITFIELD t:bits SET u1 77 1" in listed and "HPEXPIREAT t:hash 4000000000000 FIELDS 1 f" in listed
    assert us.exists("t:bits", "t:visitors") == 0
    cluster.cli("stranded", "replay")
    assert (us.bitpos("t:bits", 1), us.pfadd("t:visitors", "bob"), us.pfcount("t:visitors")) == (77, 0, 2)
    assert us.hexpiretime("t:hash", "f") == [4_000_000_000]


def test_a_hash_whose_two_expiries_come_from_one_write_reaches_other_regions(cluster: Cluster) -> None:
    cluster.create_table("t", "--placement", "us-east,eu-west")
    us, far = cluster.redis("us-east"), cluster.redis("ap-northeast")
    wait_until(lambda: us.hset("t:hash", "f", "v"), "the table takes writes")
    us.pipeline().hexpireat("t:hash", 4_000_000_000, "f").expireat("t:hash", 4_100_000_000).execute()
    us.copy("t:hash", "t:copy")
    wait_until(lambda: cluster.redis("eu-west").exists("t:copy"), "the writes arrive")
    assert us.execute_command("WITH", "READ", "quorum(2)", "EXPIRETIME", "t:copy") == 4_100_000_000
    cluster.cli("table", "alter", "t", "--placement", "everywhere")
    wait_until(lambda: far.exists("t:hash", "t:copy") == 2, "the state transfer brings both hashes")
    for key in ("t:hash", "t:copy"):
        assert (far.hexpiretime(key, "f"), far.expiretime(key)) == ([4_000_000_000], 4_100_000_000)


def test_a_global_field_cannot_expire_and_other_fields_leave_its_copy_alone(cluster: Cluster) -> None:
    cluster.create_table("c", "--placement", "eu-west", "--global-fields", "plan")
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    wait_until(lambda: eu.hset("c:1", mapping={"plan": "pro", "code": "7"}), "the table takes writes")
    with pytest.raises(redis.ResponseError, match="global field"):
        eu.hexpire("c:1", 100, "code", "plan")
    assert eu.httl("c:1", "code") == [-1]
    assert eu.hpexpire("c:1", 50, "code") == [1]
    wait_until(lambda: eu.hlen("c:1") == 1, "the field expires")
    eu.set("barrier", 1)
    wait_until(lambda: us.get("barrier"), "the writes arrive")
    assert wait_until(lambda: us.hget("c:1", "plan"), "the copy is readable") == "pro"
    assert us.ttl("c:1") == -1


def test_large_values(server: Node) -> None:
    client = redis.Redis(host="127.0.0.1", port=server.port, socket_timeout=120, retry=None)
    value = bytearray(random.Random(1).randbytes(8 << 20))
    client.set("bits", bytes(value))
    for offset in (0, 4097, 8 * len(value) - 1):
        assert client.setbit("bits", offset, 1 - client.getbit("bits", offset)) == value[offset // 8] >> (7 - offset % 8) & 1
        value[offset // 8] ^= 0x80 >> offset % 8
    assert client.get("bits") == value
    assert client.bitcount("bits") == int.from_bytes(value).bit_count()
    with pytest.raises(redis.ResponseError, match="TOOLARGE"):
        client.setbit("bits", 8 * len(value), 1)

    fields = [str(number) for number in range(10_000)]
    client.hset("hash", mapping=dict.fromkeys(fields, "v"))
    client.hexpireat("hash", 4_000_000_000, *fields)
    client.rename("hash", "moved")
    assert set(client.hexpiretime("moved", *fields)) == {4_000_000_000}
    client.hpexpire("moved", 1, *fields)
    wait_until(lambda: client.dbsize() == 1, "the expired hash is removed", 60)


def test_bitmapist_counts_the_users_of_all_regions(cluster: Cluster) -> None:
    may, june = datetime(2026, 5, 4, tzinfo=UTC), datetime(2026, 6, 4, tzinfo=UTC)
    for first, region in enumerate(REGIONS):
        bitmapist.setup_redis(region, "127.0.0.1", cluster.resp_port(region))
        for user in range(first, 60, 3):
            bitmapist.mark_event("active", user, system=region, now=may if user < 40 else june)
            if user % 10 == 0:
                bitmapist.mark_event("paid", user, system=region, now=may)
    cluster.wait_converged()
    bitmapist.unmark_event("active", 10, system="eu-west", now=may)
    cluster.wait_converged()
    active, paid = (bitmapist.MonthEvents(name, 2026, 5, system="us-east") for name in ("active", "paid"))
    assert (len(active), 7 in active, 10 in active) == (39, True, False)
    assert list(bitmapist.BitOpAnd("us-east", active, paid)) == [0, 20, 30]
    assert len(bitmapist.BitOpOr("us-east", active, paid)) == 42
    assert len(bitmapist.YearEvents("active", 2026, system="ap-northeast")) == 59
    assert sorted(bitmapist.get_event_names("us-east")) == ["active", "paid"]
    bitmapist.delete_all_events("us-east")
    assert not active.has_events_marked()


def test_destinations_belong_to_the_selected_database_and_need_permission(server: Node) -> None:
    client = redis.Redis(host="127.0.0.1", port=server.port, db=1, decode_responses=True)
    client.geoadd("g", (13, 52, "a"))
    client.setbit("b", 1, 1)
    assert (client.georadius("g", 13, 52, 1, "km", store="near"), client.bitop("NOT", "inverse", "b")) == (1, 1)
    assert sorted(client.keys()) == ["b", "g", "inverse", "near"]
    admin = server.redis()
    admin.execute_command("ACL", "SETUSER", "ann", "on", ">secret-of-ann", "~g", "+@geo", "+@bitmap")
    for words in ("GEORADIUS g 13 52 1 km STORE other", "GEOSEARCHSTORE other g FROMMEMBER a BYRADIUS 1 m", "BITOP NOT g other"):
        assert "no permissions" in admin.execute_command("ACL", "DRYRUN", "ann", *words.split()).lower(), words
    assert admin.execute_command("ACL", "DRYRUN", "ann", "GEORADIUS", "g", 13, 52, 1, "km", "STORE", "g") == "OK"


def test_events_have_the_names_that_redis_gives_them(server: Node) -> None:
    client = server.redis()
    client.config_set("notify-keyspace-events", "KA")
    listener = client.pubsub()
    listener.subscribe("__keyspace@0__:k")
    assert listener.get_message(timeout=30)["type"] == "subscribe"
    for line, events in [
        ("SETBIT k 1 1", "setbit"),
        ("DEL k", "del"),
        ("HSETEX k EX 100 FIELDS 2 f 1 g 1", "hset hexpire"),
        ("HPERSIST k FIELDS 1 f", "hpersist"),
        ("HDEL k g", "hdel"),
        ("HPEXPIRE k 50 FIELDS 1 f", "hexpire hexpired del"),
        ("PFADD k a", "pfadd"),
    ]:
        client.execute_command(*line.split())
        assert [listener.get_message(timeout=30)["data"] for _ in events.split()] == events.split(), line
