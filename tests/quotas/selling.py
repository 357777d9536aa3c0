"""Clients that reserve units of a bounded counter, and count the replies."""

import threading
import time
from collections import Counter
from typing import Any

import redis
from harness import Cluster, wait_until


def info(cluster: Cluster, node: str, key: str = "stock") -> dict[str, Any]:
    status, body = cluster.http("GET", f"/v1/tables/default/records/{key}/quota", node=node)
    return body if status == 200 else {}


def create(cluster: Cluster, units: int, key: str = "stock") -> None:
    """Creates a counter, and waits until every node has it and reaches all others."""
    assert cluster.redis(cluster.nodes[0]).execute_command("QUOTA.CREATE", key, units) == 1
    for node in cluster.nodes:
        wait_until(lambda node=node: info(cluster, node, key).get("frozen") == 0, f"{node} has {key}")


def reserve(client: redis.Redis, key: str = "stock", units: int = 1) -> str:
    """`sold`, the error code, or `unknown` if the connection broke after the request was sent."""
    try:
        client.ping()
    except (redis.RedisError, OSError):
        return "down"
    try:
        client.execute_command("QUOTA.RESERVE", key, units)
    except redis.ResponseError as error:
        return str(error).split()[0]
    except (redis.RedisError, OSError):
        return "unknown"
    return "sold"


class Seller(threading.Thread):
    """Reserves one unit after another at a node, until it is stopped or the counter is sold out."""

    def __init__(self, cluster: Cluster, node: str, pause_s: float, key: str = "stock") -> None:
        super().__init__(daemon=True)
        self.client, self.pause_s, self.key = cluster.redis(node), pause_s, key
        self.replies: Counter[str] = Counter()
        # Reservations whose first attempt got NOSHARE, and that succeeded later.
        self.delayed = 0
        self.is_stopped = False
        self.start()

    def stop(self) -> None:
        self.is_stopped = True
        self.join()

    def run(self) -> None:
        last = "sold"
        while not self.is_stopped and last != "SOLDOUT":
            before, last = last, reserve(self.client, self.key)
            self.replies[last] += 1
            self.delayed += (before, last) == ("NOSHARE", "sold")
            time.sleep(self.pause_s if last == "sold" else max(self.pause_s, 0.02))


def total(sellers: list[Seller], reply: str) -> int:
    return sum(seller.replies[reply] for seller in sellers)


def wait_sold_out(sellers: list[Seller]) -> None:
    wait_until(lambda: all(seller.replies["SOLDOUT"] for seller in sellers), "every node is sold out", timeout_s=180)
