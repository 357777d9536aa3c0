"""A node whose wall clock jumps refuses writes, expires nothing early, and recovers without a restart."""

from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from harness import Cluster, wait_until
from harness.clocks import clock_environment
from nemesis import Nemesis


@pytest.mark.short
def test_a_clock_that_is_an_hour_ahead_stops_only_its_own_writes(
    start_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = start_cluster(options=("--rtt-scale", "0.1"), environment=clock_environment(tmp_path))
    nemesis, right, wrong = Nemesis(cluster, "default", seed=0), cluster.redis("us-east"), cluster.redis("eu-west")
    right.set("session", "kept", ex=1800)
    cluster.wait_converged()

    nemesis.set_clock("eu-west", 3600)
    wait_until(lambda: cluster.metric("lightcone_clock_apart", "eu-west") == 1, "the node distrusts its clock")
    with pytest.raises(redis.ResponseError, match="^UNAVAILABLE.*ahead"):
        wrong.incr("n")
    assert right.incr("n") == 1
    wait_until(lambda: wrong.mget("session", "n") == ["kept", "1"], "the node still applies writes and serves reads")

    nemesis.set_clock("eu-west", 0)
    assert wait_until(lambda: wrong.incr("n"), "the node accepts writes again") == 2
    cluster.wait_converged()
    assert right.mget("session", "n") == ["kept", "2"]
