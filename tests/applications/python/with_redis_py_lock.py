"""redis-py's `Lock`."""

from part import PART
from redis import Redis
from redis.exceptions import LockNotOwnedError
from turns import take_turns

if __name__ == "__main__":
    clients = [Redis.from_url(url) for url in PART.urls]
    take_turns(lambda region, lock_id, seconds: clients[region].lock(f"turns:{lock_id}", timeout=seconds), LockNotOwnedError)
