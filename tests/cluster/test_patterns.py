"""The Python examples of docs/guides/patterns.md, run as they are printed."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from harness import Cluster, wait_until

PAGE = Path(__file__).parents[2] / "docs/guides/patterns.md"
EXAMPLES: dict = {}
exec("\n".join(re.findall(r"^```python\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)), EXAMPLES)  # noqa: S102


def test_a_token_follows_its_user_and_does_not_stay_on_the_pooled_connection(cluster: Cluster) -> None:
    in_session, here, there = EXAMPLES["in_session"], cluster.redis("us-east"), cluster.redis("ap-northeast")
    _, token = in_session(here, None, ("SET", "cart", "apple"))
    assert in_session(there, token, ("GET", "cart"))[0] == ["apple"]
    cluster.fault("cut", "ap-northeast")
    _, token = in_session(here, token, ("SET", "cart", "pear"))
    with pytest.raises(redis.ResponseError, match="BEHIND"):
        in_session(there, token, ("GET", "cart"))
    assert in_session(there, None, ("GET", "cart"))[0] == ["apple"]


def test_the_script_sells_each_item_once_from_every_region(cluster: Cluster) -> None:
    cluster.create_table("stock", "--preset", "external", "--home", "eu-west")
    clients = [cluster.redis(region) for region in cluster.regions]
    wait_until(lambda: clients[0].set("stock:apple", 10), "the table takes writes")

    def order(number: int) -> int:
        return EXAMPLES["take"](clients[number % 3], "stock:apple", 1, f"order-{number}")

    with ThreadPoolExecutor(6) as pool:
        levels = list(pool.map(order, range(15)))
    assert sorted(levels) == [-1] * 5 + list(range(10))
    assert order(0) == levels[0], "a retry gets the first reply"
