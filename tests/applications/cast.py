"""Every application: the program that uses its library, the table to declare for it, and the promises that it is held to."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import promises
from book import Book
from faults import AT_HOME, WEST, Outage

# A second region has every acknowledged write, and a write waits out a cut instead of failing. The next home is a region with clients,
# so that clients at the home compete with clients far from it after the kill.
DIALS = [*AT_HOME, "--ack", "regions(2)", "--ack-timeout-ms", "10000", "--successors", WEST]
STRATEGIES = ["fixed-window", "moving-window", "sliding-window-counter"]


@dataclass(frozen=True)
class Application:
    """A name is a library and, after a colon, the variant that its program is to use."""

    name: str
    program: str
    # The table that needs a home, if there is one.
    table: str | None
    promise: Callable[[Book, list[Outage]], promises.Claim]
    # Python's job libraries keep their connection in a global, so one process cannot be in two regions.
    has_process_per_region: bool = False

    def __str__(self) -> str:
        return self.name

    @property
    def library(self) -> str:
        return self.name.partition(":")[0]

    @property
    def variant(self) -> str:
        return self.name.partition(":")[2]

    @property
    def database(self) -> int:
        return int(self.table[2:]) if self.table and self.table.startswith("db") else 0


JOB_QUEUES = [
    Application("celery", "with_celery.py", "db1", promises.jobs, has_process_per_region=True),
    Application("huey", "with_huey.py", "db2", promises.jobs, has_process_per_region=True),
    Application("arq", "with_arq.py", "db3", promises.jobs, has_process_per_region=True),
    # SAQ restarts a job that a worker has taken and not yet marked as its own, which takes a distant worker some round trips.
    Application("saq", "with_saq.py", "db4", partial(promises.jobs, may_repeat=True), has_process_per_region=True),
    Application("taskiq", "with_taskiq.py", "db5", promises.jobs, has_process_per_region=True),
    Application("rq", "with_rq.py", "db6", promises.jobs, has_process_per_region=True),
    Application("dramatiq", "with_dramatiq.py", "db7", promises.jobs, has_process_per_region=True),
    Application("bullmq", "queues.mjs", "bull", promises.jobs),
    Application("bull", "queues.mjs", "bull", promises.jobs),
    Application("bee-queue", "queues.mjs", "bq", promises.jobs),
]
LOCKS_AND_LIMITS = [
    Application("redis-py:lock", "with_redis_py_lock.py", "turns", promises.locks),
    Application("django-redis:lock", "with_django_redis.py", "locked", promises.locks),
    Application("pottery", "with_pottery.py", "redlock", promises.locks),
    Application("redlock", "locks.mjs", "locks", promises.locks),
    *(Application(f"limits:{strategy}", "with_limits.py", "limits", promises.limits) for strategy in STRATEGIES),
    *(Application(f"flask-limiter:{strategy}", "with_flask_limiter.py", "visits", promises.limits) for strategy in STRATEGIES),
    Application("rate-limiter-flexible", "limits.mjs", "rlflx", promises.limits),
    Application("express-rate-limit", "limits.mjs", "rl", promises.limits),
]
CACHES_AND_MESSAGES = [
    Application("django-redis:cache", "with_django_redis.py", None, promises.pages),
    Application("channels_redis:core", "with_channels.py", "asgi", promises.stored_messages),
    Application("channels_redis:pubsub", "with_channels.py", None, promises.published_messages),
    Application("python-socketio", "with_socketio.py", None, promises.published_messages),
    Application("socket.io:plain", "sockets.mjs", None, promises.published_messages),
    Application("socket.io:sharded", "sockets.mjs", None, promises.published_messages),
    Application("socket.io:streams", "sockets.mjs", "db8", promises.stored_messages),
]
