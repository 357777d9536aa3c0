"""Every application: the program that uses its library, its database, and the promises that it is held to."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import promises
from book import Book
from faults import Outage

STRATEGIES = ["fixed-window", "moving-window", "sliding-window-counter"]


@dataclass(frozen=True)
class Application:
    """A name is a library and, after a colon, the variant that its program is to use."""

    name: str
    program: str
    # Keeps libraries apart that do not prefix their keys. No application has a table of its own.
    database: int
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


JOB_QUEUES = [
    Application("celery", "with_celery.py", 1, promises.jobs, has_process_per_region=True),
    Application("huey", "with_huey.py", 2, promises.jobs, has_process_per_region=True),
    Application("arq", "with_arq.py", 3, promises.jobs, has_process_per_region=True),
    # SAQ restarts a job that a worker has taken and not yet marked as its own, which takes a distant worker some round trips.
    Application("saq", "with_saq.py", 4, partial(promises.jobs, may_repeat=True), has_process_per_region=True),
    Application("taskiq", "with_taskiq.py", 5, promises.jobs, has_process_per_region=True),
    Application("rq", "with_rq.py", 6, promises.jobs, has_process_per_region=True),
    Application("dramatiq", "with_dramatiq.py", 7, promises.jobs, has_process_per_region=True),
    Application("sidekiq", "with_sidekiq.py", 9, promises.jobs, has_process_per_region=True),
    Application("redis-py:consumer-groups", "with_consumer_groups.py", 10, promises.jobs, has_process_per_region=True),
    Application("bullmq", "queues.mjs", 0, promises.jobs),
    Application("bull", "queues.mjs", 0, promises.jobs),
    Application("bee-queue", "queues.mjs", 0, promises.jobs),
]
LOCKS_AND_LIMITS = [
    Application("redis-py:lock", "with_redis_py_lock.py", 0, promises.locks),
    Application("django-redis:lock", "with_django_redis.py", 0, promises.locks),
    Application("pottery", "with_pottery.py", 0, promises.locks),
    Application("redlock", "locks.mjs", 0, promises.locks),
    Application("redis-py:watch", "with_watch.py", 0, promises.limits),
    *(Application(f"limits:{strategy}", "with_limits.py", 0, promises.limits) for strategy in STRATEGIES),
    *(Application(f"flask-limiter:{strategy}", "with_flask_limiter.py", 0, promises.limits) for strategy in STRATEGIES),
    Application("rate-limiter-flexible", "limits.mjs", 0, promises.limits),
    Application("express-rate-limit", "limits.mjs", 0, promises.limits),
]
CACHES_AND_MESSAGES = [
    Application("django-redis:cache", "with_django_redis.py", 0, promises.pages),
    Application("channels_redis:core", "with_channels.py", 0, promises.stored_messages),
    Application("channels_redis:pubsub", "with_channels.py", 0, promises.published_messages),
    Application("python-socketio", "with_socketio.py", 0, promises.published_messages),
    Application("socket.io:plain", "sockets.mjs", 0, promises.published_messages),
    Application("socket.io:sharded", "sockets.mjs", 0, promises.published_messages),
    Application("socket.io:streams", "sockets.mjs", 8, promises.stored_messages),
]
