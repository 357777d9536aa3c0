"""`MGET`, `DEL` and similar commands work on any combination of tables, whichever shards have the keys."""

from itertools import product
from pathlib import Path

import pytest
import redis
from harness import wait_until
from sharded import sharded


def test_keys_that_cannot_share_a_command_are_divided_within_a_shard(tmp_path: Path) -> None:
    with sharded(tmp_path, ("us-east", "eu-west", "us-west")) as cluster:
        cluster.create_table("bank", "--preset", "external", "--home", "us-east")
        cluster.create_table("eu", "--placement", "eu-west")
        cluster.create_table("carts", "--home", "segment(2)", "--failover", "manual")
        client = cluster.redis("eu-west/s0")
        for shards, prefixes in product([(0,), (1,), (0, 1)], [("bank:", "eu:"), ("carts:us-east:", "carts:eu-west:", "a")]):
            keys = [cluster.key(shard, prefix) for prefix in prefixes for shard in shards]
            for key in keys:
                wait_until(lambda key=key: client.set(key, key), "the table takes writes")
            assert (client.mget(keys), client.exists(*keys), client.touch(*keys)) == (keys, len(keys), len(keys))
            assert [client.execute_command("WITH", "ID", str(shards), "DEL", *keys) for _ in range(2)] == [len(keys)] * 2
            assert (client.exists(*keys), client.unlink(*keys)) == (0, 0)

        outside, kept = cluster.redis("us-east/s0"), cluster.key(0, "kept")
        outside.set(kept, 1)
        for prefix, why in [("eu:", "eu-west"), ("carts:mars:", "has no home")]:
            with pytest.raises(redis.ResponseError, match=why):
                outside.delete(kept, cluster.key(1, prefix))
            assert outside.exists(kept)
