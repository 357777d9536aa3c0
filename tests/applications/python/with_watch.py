"""A limit that is kept with `WATCH`: read a count, and raise it only if nobody else has."""

from customers import ALLOWED, ask_all
from part import PART
from redis import Redis
from redis.client import Pipeline


def passes(customer: str, region: int) -> bool:
    key = f"watched:{customer}"

    def count(transaction: Pipeline) -> bool:
        passed = int(transaction.get(key) or 0)
        if passed < ALLOWED:
            transaction.multi()
            transaction.set(key, passed + 1)
        return passed < ALLOWED

    return clients[region].transaction(count, key, value_from_callable=True)


if __name__ == "__main__":
    clients = [Redis.from_url(url) for url in PART.urls]
    ask_all(passes)
