"""All regions together stay within a rate limit."""

import json
import urllib.error
import urllib.request

import pytest
from harness import Cluster, wait_until

# The longest window, so that a test practically never crosses its end.
WINDOW_MS = 366 * 86_400_000


@pytest.mark.short
def test_a_partition_and_a_kill_do_not_raise_the_limit(cluster: Cluster) -> None:
    allowed = 0

    def use_up(region: str) -> str:
        nonlocal allowed
        client = cluster.redis(region)
        while (verdict := client.execute_command("RATELIMIT", "api", 60, WINDOW_MS))[0]:
            allowed += 1
        assert 0 < verdict[2] <= verdict[3] <= WINDOW_MS
        return verdict[4]

    cluster.fault("cut", "ap-northeast")
    assert (use_up("ap-northeast"), allowed) == ("noshare", 20)
    cluster.fault("kill", "ap-northeast")
    cluster.fault("start", "ap-northeast")
    assert (wait_until(lambda: use_up("ap-northeast"), "the node restarts"), allowed) == ("noshare", 20)
    cluster.fault("heal")
    for region in cluster.regions:
        wait_until(lambda region=region: use_up(region) == "exhausted", f"{region} gets the rest")
    assert allowed == 60


def test_a_refusal_over_http_has_retry_after(cluster: Cluster) -> None:
    path, rule = "/v1/tables/default/records/api/rate-limit", {"limit": 1, "window_ms": WINDOW_MS}
    status, verdict = cluster.http("POST", path, rule)
    assert (status, verdict["allowed"], verdict["remaining"]) == (200, True, 0)
    request = urllib.request.Request(cluster.url("us-east") + path, json.dumps(rule).encode(), {"Content-Type": "application/json"})
    with pytest.raises(urllib.error.HTTPError) as refusal:
        urllib.request.urlopen(request, timeout=30)
    verdict = json.load(refusal.value)
    assert (refusal.value.code, verdict["reason"]) == (429, "exhausted")
    assert int(refusal.value.headers["Retry-After"]) == -(-verdict["retry_after_ms"] // 1000)


def test_many_short_lived_limits_leave_no_keys(cluster: Cluster) -> None:
    for region in cluster.regions:
        pipeline = cluster.redis(region).pipeline(transaction=False)
        for user in range(1000):
            pipeline.execute_command("RATELIMIT", f"user:{user}", 9, 1000)
        assert all(verdict[0] or verdict[4] == "noshare" for verdict in pipeline.execute())
    for region in cluster.regions:
        wait_until(lambda region=region: cluster.redis(region).dbsize() == 0, f"{region} has no keys", 90)
    cluster.wait_converged()
