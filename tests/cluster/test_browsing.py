"""Finding and reading records over HTTP, as the console does: full pages of keys, every type at any size, table sizes."""

from collections.abc import Iterator
from typing import Any

import pytest
from harness import Cluster, running_cluster, wait_until

RECORDS = "/v1/tables/default/records"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c"), regions=["us-east"]) as cluster:
        yield cluster


def get(node: Cluster, path: str) -> Any:
    status, body = node.http("GET", path)
    assert status == 200, body
    return body


def pages(node: Cluster, path: str) -> list[Any]:
    found = [get(node, path)]
    while found[-1]["next"] is not None:
        found.append(get(node, f"{path}&cursor={found[-1]['next']}"))
    return found


def test_a_small_table_beside_a_large_one_is_listed_in_full_pages_and_measured(node: Cluster) -> None:
    client = node.redis("us-east")
    node.create_table("stock")
    client.mset({f"stock:{n}": "x" * 1000 for n in range(20)})
    client.mset({f"carts:{n}": 1 for n in range(12_000)})
    client.hset("stock:shelf", mapping={n: "x" * 1000 for n in range(10)})
    names = sorted([*map(str, range(20)), "shelf"])
    assert [sorted(page["keys"]) for page in pages(node, "/v1/tables/stock/records?limit=200")] == [names]
    listed = [page["keys"] for page in pages(node, "/v1/tables/stock/records?limit=8")]
    assert [len(keys) for keys in listed] == [8, 8, 5] and sorted(key for keys in listed for key in keys) == names
    for query, keys in [("carts:777", ["carts:777"]), ("carts:x", []), ("stock:7", []), ("carts:7&type=hash", [])]:
        assert get(node, f"{RECORDS}?limit=1&match={query}") == {"keys": keys, "next": None}

    def size() -> Any:
        return next((it for it in get(node, "/v1/table-sizes")["tables"] if it["table"] == "stock"), {})

    wait_until(lambda: size().get("records") == 21, "the table is counted")
    assert 30_000 < size()["bytes"] < 32_000


@pytest.mark.short
def test_a_stream_is_read_with_its_fields_in_order(node: Cluster) -> None:
    client = node.redis("us-east")
    client.execute_command("XADD", "chat", "1-1", "to", "ann", "to", b"\xff")
    record = get(node, f"{RECORDS}/chat")
    assert (record["type"], record["value"]) == ("stream", [{"id": "1-1", "fields": [["to", "ann"], ["to", {"base64": "/w=="}]]}])
    client.xdel("chat", "1-1")
    assert [page["value"] for page in pages(node, f"{RECORDS}/chat?limit=5")] == [[]]
    assert node.http("GET", f"{RECORDS}/chat?cursor=x")[0] == 400


@pytest.mark.parametrize("kind", ["hash", "list", "set", "zset", "stream"])
def test_every_element_of_a_collection_is_on_exactly_one_page(node: Cluster, kind: str) -> None:
    client, names = node.redis("us-east"), [f"{n:03}" for n in range(300)]
    add, read = {
        "hash": (lambda: client.hset(kind, mapping=dict.fromkeys(names, 1)), lambda name: name),
        "list": (lambda: client.rpush(kind, *names), lambda name: name),
        "set": (lambda: client.sadd(kind, *names), lambda name: name),
        "zset": (lambda: client.zadd(kind, {name: int(name) for name in names}), lambda it: it["member"]),
        "stream": (lambda: [client.xadd(kind, {"n": name}) for name in names], lambda it: it["fields"][0][1]),
    }[kind]
    add()
    found = pages(node, f"{RECORDS}/{kind}?limit=100")
    elements = [read(element) for page in found for element in page["value"]]
    assert (sorted(elements) if kind in ("hash", "set") else elements) == names
    assert [(page["type"], page["length"]) for page in found] == [(kind, 300)] * 3


def test_a_collection_that_is_too_large_for_one_response_is_read_in_pages(node: Cluster) -> None:
    client = node.redis("us-east")
    client.rpush("long", *range(10_001))
    status, problem = node.http("GET", f"{RECORDS}/long")
    assert status == 413 and "limit and cursor" in problem["detail"]
    assert get(node, f"{RECORDS}/long?cursor=10000")["value"] == ["10000"]
    client.rpush("wide", "a", "b" * 1_500_000, "c" * 600_000, "d" * 600_000, "e")
    found = pages(node, f"{RECORDS}/wide?limit=100")
    assert "".join(element[0] for page in found for element in page["value"]) == "abcde" and len(found) >= 4
