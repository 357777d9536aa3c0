"""Keys that name their table in a leading hash tag, such as `{bull}:mail:1`."""

import pytest
import redis
from harness import Cluster, wait_until

HOME, INSIDE, OUTSIDE = "eu-west", "ap-northeast", "us-east"
RESTRICTED = ("--placement", f"{HOME},{INSIDE}", "--home", HOME)


def is_refused(client: redis.Redis, key: str) -> bool:
    try:
        client.get(key)
    except redis.ResponseError as error:
        return "ELSEWHERE" in str(error)
    return False


@pytest.mark.short
def test_a_new_table_has_its_tagged_keys(cluster: Cluster) -> None:
    cluster.create_table("bull", *RESTRICTED)
    for key in ("{bull}:mail:1", "{bull:mail}:1"):
        wait_until(lambda key=key: is_refused(cluster.redis(OUTSIDE), key), f"{key} is restricted")
    wait_until(lambda: cluster.redis(INSIDE).mset({"{bull}:mail:1": "job", "bull:1": "job"}), "both have one primary")
    cluster.cli("table", "alter", "bull", "--preset", "active-passive", "--home", HOME, node=HOME)
    assert cluster.json("table", "show", "bull", node=HOME)["policy"]["hash_tags"] == "on", "a preset keeps the keys"


def test_an_existing_table_takes_its_tagged_keys_when_told_to(cluster: Cluster) -> None:
    cluster.create_table("bull", *RESTRICTED, "--hash-tags", "off")
    assert "--hash-tags on" in cluster.cli("table", "show", "bull")
    outside, inside = cluster.redis(OUTSIDE), cluster.redis(INSIDE)
    assert outside.incr("{bull}:jobs") == 1
    assert cluster.json("table", "alter", "bull", "--hash-tags", "on", node=HOME)["removes_copies_in"] == [OUTSIDE]
    assert inside.incr("{bull}:jobs") == 2
    wait_until(lambda: is_refused(outside, "{bull}:jobs") and outside.dbsize() == 0, "us-east removes its copy")
    with pytest.raises(redis.ResponseError, match="ELSEWHERE"):
        outside.incr("{bull}:jobs")

    def agrees(region: str) -> bool:
        return all(peer["agrees"] for peer in cluster.http("GET", "/status", node=region)[1]["peers"])

    wait_until(lambda: all(map(agrees, cluster.regions)), "the digests agree")
    assert [cluster.metric("lightcone_frames_withheld_total", region) for region in cluster.regions] == [0, 0, 0]
