"""Prints the region that redis-py's `MultiDBClient` uses, once for each line of input. Needs redis-py 8.

Arguments: the port of the health checks, and `URL=REDIS_PORT` for each region, the preferred one first.
"""

import sys

from redis.asyncio.multidb.healthcheck import LagAwareHealthCheck
from redis.multidb.client import MultiDBClient
from redis.multidb.config import DatabaseConfig, MultiDbConfig

databases = [
    DatabaseConfig(
        weight=1 / rank,
        client_kwargs={"host": "127.0.0.1", "port": int(port), "decode_responses": True, "socket_timeout": 1},
        health_check_url=url,
        grace_period=2,
    )
    for rank, (url, port) in enumerate((region.split("=") for region in sys.argv[2:]), start=1)
]
check = LagAwareHealthCheck(
    rest_api_port=int(sys.argv[1]), lag_aware_tolerance=5000, health_check_probes=1, auth_basic=("any", "token")
)
config = MultiDbConfig(databases, health_checks=[check], health_check_interval=0.25, auto_fallback_interval=2)
client = MultiDBClient(config)
for _ in sys.stdin:
    client.incr("visits")
    print(client.config_get("lightcone-region")["lightcone-region"], flush=True)
