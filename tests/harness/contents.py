"""Every key of a node with its value, as clients see them."""

from typing import Any

import redis


def contents(client: redis.Redis) -> dict[str, Any]:
    # Database 0 lists the keys of other databases, and the functions, only if the pattern names them.
    patterns = ["*", "lightcone:functions", *(f"db{number}:*" for number in range(1, 16))]
    return {key: value_of(client, key) for pattern in patterns for key in client.scan_iter(pattern, count=500)}


def value_of(client: redis.Redis, key: str) -> Any:
    match client.type(key):
        case "hash":
            return client.hgetall(key)
        case "set":
            return sorted(client.smembers(key))
        case "zset":
            # By score, which is in an index of its own, and by member.
            return client.zrange(key, 0, -1, withscores=True), client.zrangebyscore(key, 0.25, 0.75)
        case "string":
            return client.get(key), client.ttl(key) > 0
        case other:
            return other
