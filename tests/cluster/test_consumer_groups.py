"""A consumer group keeps its position and its pending entries through every change of its table's policy."""

import pytest
import redis
from harness import Cluster, wait_until

KEY = "events:log"


class Group:
    """A group whose consumer acknowledges every second job."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.jobs, self.pending = cluster, 0, []
        cluster.redis("us-east").xgroup_create(KEY, "g", "0", mkstream=True)

    def continues_in(self, region: str) -> None:
        """Adds two jobs, and expects exactly those to be delivered."""
        client = self.cluster.redis(region)
        wait_until(lambda: self.pending_in(client) == self.pending, f"{region} has the pending entries")
        wait_until(lambda: client.set("events:probe", 1), f"{region} takes writes")
        added = [client.xadd(KEY, {"job": self.jobs + n}) for n in range(2)]
        self.jobs += 2
        [[_, delivered]] = client.xreadgroup("g", "worker", {KEY: ">"})
        assert [entry for entry, _ in delivered] == added
        assert client.xack(KEY, "g", added[0]) == 1
        self.pending.append(added[1])
        assert client.xreadgroup("g", "worker", {KEY: ">"}) == []
        assert self.pending_in(client) == self.pending

    def is_known_in(self, *regions: str) -> None:
        for region in regions:
            client = self.cluster.redis(region)
            wait_until(lambda c=client: self.pending_in(c) == self.pending, f"{region} has the pending entries")

    @staticmethod
    def pending_in(client: redis.Redis) -> list[str]:
        return [entry["message_id"] for entry in client.xpending_range(KEY, "g", "-", "+", 100)]


@pytest.mark.short
def test_a_home_is_given_moved_failed_over_and_removed(cluster: Cluster) -> None:
    group = Group(cluster)
    group.continues_in("us-east")
    cluster.create_table("events", "--home", "eu-west")
    group.continues_in("us-east")
    cluster.cli("home", "move", "events", "--to", "ap-northeast")
    group.continues_in("eu-west")
    group.is_known_in(*cluster.regions)
    cluster.fault("kill", "ap-northeast")
    group.continues_in("us-east")
    cluster.fault("start", "ap-northeast")
    wait_until(lambda: cluster.run("table", "alter", "events", "--writers", "any").returncode == 0, "the home is removed")
    group.continues_in("ap-northeast")


def test_the_placement_moves_away_and_back_and_widens(cluster: Cluster) -> None:
    cluster.create_table("events")
    group = Group(cluster)
    group.continues_in("us-east")
    for placement, region in (("eu-west", "eu-west"), ("us-east", "us-east"), ("everywhere", "ap-northeast")):
        cluster.cli("table", "alter", "events", "--placement", placement)
        group.continues_in(region)
