"""`CLIENT TRACKING` and edges in a cluster with several shards."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from edges import Edge, Raw
from harness import wait_until
from redis.crc import key_slot
from sharded import Sharded, sharded

NEAR, FAR = "us-east/s0", "us-east/s1"


@pytest.fixture(scope="module")
def two(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), regions=["us-east"]) as cluster:
        yield cluster


def tracking(port: int, options: str = "") -> Raw:
    connection = Raw(port)
    assert connection(f"CLIENT TRACKING ON {options}") == "OK"
    return connection


def test_only_the_tracked_keys_of_another_shard_are_invalidated(two):
    reader, writer = tracking(two.resp_port(NEAR), "OPTIN"), two.redis(FAR)
    key, untracked, in_third = two.key(1, "a"), two.key(1, "b"), two.key(1, "db3:")
    for lines, name, written in [
        ([f"GET {key}"], key, key),
        ([f"MGET {two.key(0, 'a')} {key}"], key, key),
        (["MULTI", f"GET {key}", "EXEC"], key, key),
        ([f"GET {in_third[4:]}"], in_third[4:], in_third),
    ]:
        for line in (f"GET {untracked}", f"SELECT {0 if name == written else 3}", "CLIENT CACHING YES", *lines):
            reader(line)
        writer.incr(untracked)
        writer.incr(written)
        assert (reader.pushes, reader.read()) == ([], ["invalidate", [name]])


def test_a_client_never_keeps_a_value_that_has_changed(two):
    reader, writer, keys = tracking(two.resp_port(NEAR)), two.redis(FAR), [two.key(shard, "n") for shard in (0, 1)]
    with ThreadPoolExecutor(1) as pool:
        pool.submit(lambda: [writer.incr(keys[1]) for _ in range(1000)])
        while reader(f"MGET {' '.join(keys)}")[1] != "1000":
            # An invalidation counts only if it comes after the reply.
            reader.pushes.clear()
            reader.wait_invalidated(keys[1])


def test_prefixes_cover_all_shards_except_for_a_cluster_client(two):
    plain = [tracking(two.resp_port(node), "BCAST PREFIX p:") for node in (NEAR, FAR)]
    direct = tracking(two.resp_port(NEAR) + 25, "BCAST PREFIX p:")
    assert [reader.read() for reader in plain] == [["invalidate", None]] * 2
    for key in (two.key(1, "p:"), two.key(0, "p:")):
        two.redis(NEAR).set(key, 1)
        assert [reader.read() for reader in plain] == [["invalidate", [key]]] * 2
    assert direct.invalidated() == {key}


def test_an_edge_caches_and_queues_the_keys_of_every_shard(two, tmp_path):
    with Edge([two.resp_port(NEAR)], "--write-behind", "seen:*", "--data", str(tmp_path / "queue")) as edge:
        client, writer = edge.redis(), two.redis(FAR)
        for shard in (0, 1):
            key, queued, hits = two.key(shard, "e"), two.key(shard, "seen:"), edge.info()["hits"]
            assert (client.get(key), client.get(key), edge.info()["hits"]) == (None, None, hits + 1)
            writer.set(key, "new")
            wait_until(lambda key=key: client.get(key) == "new", "the edge has the write")
            client.set(queued, "now")
            wait_until(lambda queued=queued: writer.get(queued) == "now", "the queued write arrives")


def test_an_erasure_in_another_shard_empties_an_edge_with_a_ttl(two):
    two.redis(FAR).set(key := two.key(1, "person"), "ann")
    with Edge([two.resp_port(NEAR)], "--ttl", "600s", "--max-age", "600s") as edge:
        assert edge.redis().get(key) == "ann"
        two.cli("erase", key)
        wait_until(lambda: edge.redis().get(key) is None, "the edge drops the key")


def test_the_loss_of_a_shards_node_and_a_move_invalidate_its_keys(two):
    reader, key = tracking(two.resp_port(NEAR)), two.key(1, "m")
    reader(f"GET {key}")
    two.fault("kill", FAR)
    reader.wait_invalidated(key)
    two.fault("start", FAR)
    wait_until(lambda: two.redis(NEAR).set(key, 0) and two.run("shard", "list").returncode == 0, "the shard is back")
    slot = key_slot(key.encode())
    for target in ("0", "1"):
        reader(f"GET {key}")
        reader.pushes.clear()
        two.cli("shard", "move", "--slots", f"{slot}-{slot}", "--to", target)
        two.redis(NEAR).incr(key)
        reader.wait_invalidated(key)
