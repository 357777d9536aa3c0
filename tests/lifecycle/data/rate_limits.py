"""A rate limit of one request, for which most nodes have no share."""

from context import Run
from model import TAGS

from .kind import Kind

YEAR_MS = 365 * 86_400_000


class RateLimits(Kind):
    def check(self, run: Run) -> None:
        if run.cluster.is_healthy:
            key = f"limit:{run.random.choice(TAGS)}:{next(run.numbers)}"
            for expected in ("allowed", "exhausted"):
                node = run.random.choice(run.cluster.nodes)
                reply = run.execute(node, ("RATELIMIT", key, 1, YEAR_MS, "WAIT", 20_000))
                assert reply[4] == expected, f"{node} answers {reply} for {key}, and not {expected}"
