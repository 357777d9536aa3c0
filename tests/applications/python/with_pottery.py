"""pottery's Redlock. The table's home does what Redlock asks several servers for, so a client names only its own region as a master."""

from part import PART
from pottery import Redlock, ReleaseUnlockedLock
from redis import Redis
from turns import take_turns

MASTERS = [Redis.from_url(url) for url in PART.urls]


def lock_of(region: int, lock_id: int, seconds: int) -> Redlock:
    return Redlock(key=str(lock_id), masters={MASTERS[region]}, auto_release_time=seconds, raise_on_redis_errors=True)


if __name__ == "__main__":
    take_turns(lock_of, ReleaseUnlockedLock)
