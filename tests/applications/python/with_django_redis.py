"""Django's cache by django-redis. What one region has stored or removed, the other one sees at once."""

import django
from django.conf import settings
from django.core.cache import caches
from part import PART, hold, note, perform
from redis.exceptions import LockNotOwnedError
from turns import take_turns

PREFIX = {"cache": "cached", "lock": "locked"}[PART.variant]
CACHED_S = 3600


def cache_page(number: int, region: int) -> None:
    here, there = caches[str(region)], caches[str(1 - region)]
    name, page = f"page-{number}", {"title": "x" * number}
    here.set(name, page, timeout=CACHED_S)
    far, near = there.get(name), here.get(name)
    note("done", number, is_same=near == far == page)


def pages_are_removed() -> None:
    here, there = caches["0"], caches["1"]
    removed = here.delete_pattern("page-*")
    left = len(there.get_many([f"page-{number}" for number in range(PART.count)]))
    hold(removed == PART.count and left == 0, f"a pattern removes {removed} of {PART.count} pages, and {left} stay in the other region")
    here.set_many({"one": 1, "two": 2}, timeout=60)
    told = [here.add("new", 1), here.add("one", 2), here.incr("two"), 0 < here.ttl("two") <= 60]
    hold(told == [True, False, 3, True], f"add of a new key, add of a known key, incr and ttl say {told}")


if __name__ == "__main__":
    backend = {"BACKEND": "django_redis.cache.RedisCache", "KEY_PREFIX": PREFIX}
    settings.configure(CACHES={str(region): {**backend, "LOCATION": url} for region, url in enumerate(PART.urls)})
    django.setup()
    if PART.variant == "lock":
        take_turns(lambda region, lock_id, seconds: caches[str(region)].lock(str(lock_id), timeout=seconds), LockNotOwnedError)
    else:
        perform(cache_page, pages_are_removed)
