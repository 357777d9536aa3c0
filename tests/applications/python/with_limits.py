"""Rate limits by the library `limits`."""

from customers import LIMIT, ask_all
from limits import parse
from limits.storage import RedisStorage
from limits.strategies import STRATEGIES
from part import PART

if __name__ == "__main__":
    limiters = [STRATEGIES[PART.variant](RedisStorage(url, key_prefix="limits")) for url in PART.urls]
    ask_all(lambda customer, region: limiters[region].hit(parse(LIMIT), customer))
