"""What exporters and dashboards read of a server: the same names, and where both servers did the same, the same numbers."""

import re

from checks import Checks
from polling import comes
from servers import Servers
from wire import Wire, Words

# Read by redis_exporter, Datadog's agent, redis-py or RedisInsight, and known to a node.
SERVER = [
    "redis_version", "redis_mode", "os", "arch_bits", "process_id", "run_id", "tcp_port", "server_time_usec",
    "uptime_in_seconds", "uptime_in_days", "connected_clients", "maxclients", "blocked_clients", "used_memory",
    "used_memory_human", "used_memory_rss", "used_memory_rss_human", "used_memory_peak", "used_memory_peak_human",
    "total_system_memory", "total_system_memory_human", "maxmemory", "maxmemory_human", "maxmemory_policy", "loading",
    "aof_enabled", "total_connections_received", "total_commands_processed", "instantaneous_ops_per_sec",
    "total_net_input_bytes", "total_net_output_bytes", "rejected_connections", "expired_keys", "evicted_keys", "keyspace_hits",
    "keyspace_misses", "pubsub_channels", "pubsub_patterns", "role", "connected_slaves", "used_cpu_sys", "used_cpu_user",
    "cluster_enabled", "db0",
]
CLIENT = ["id", "addr", "laddr", "fd", "name", "age", "idle", "flags", "db", "sub", "psub", "ssub", "multi", "user", "resp", "cmd"]
# Both servers must agree on these after the same commands.
EQUAL = ["keyspace_hits", "keyspace_misses", "evicted_keys", "rejected_connections", "total_commands_processed", "maxmemory_human", "role"]
COMMANDS = [
    *("SET a 1", "SET b 2 EX 1000", "HSET h f v", "SADD t x", "SADD u x y", "ZADD z 1 m", "PEXPIRE h 2000000"),
    *("GET a", "GET none", "MGET a b none other", "HGETALL h", "HGET h g", "HGET none f", "EXISTS a none a", "TYPE a", "TTL b", "STRLEN none"),
    *("SINTER t u", "SUNION t none", "SMEMBERS t", "ZRANGE z 0 -1", "ZSCORE z m", "ZCARD none", "GETRANGE a 0 -1"),
]


def facts(servers: Servers, checks: Checks) -> None:
    # A rate takes two counts, and the server has just started.
    checks.hold(comes(lambda: knows_its_rate(servers.port)), "INFO soon says how many commands come in a second")
    theirs, ours = (told(port) for port in (servers.redis_port, servers.port))
    missing = [name for name in SERVER if name not in ours]
    checks.hold(not missing, f"INFO has the {len(SERVER)} fields that exporters read {missing or ''}")
    unlike = [f"{name} {ours[name]}" for name in SERVER if name in ours and form(theirs[name]) != form(ours[name])]
    checks.hold(not unlike, f"and writes them as Redis does {unlike or ''}")
    for name in EQUAL:
        checks.hold(theirs[name] == ours.get(name), f"{name} is {ours.get(name)}, in Redis {theirs[name]}")
    keys = [re.sub(r"avg_ttl=.*", "", told["db0"]) for told in (theirs, ours)]
    checks.hold(keys[0] == keys[1], f"db0 is {keys[1]}, in Redis {keys[0]}")
    missing = [name for name in CLIENT if f"client {name}" not in ours]
    checks.hold(not missing, f"CLIENT LIST has the {len(CLIENT)} fields {missing or ''}")
    checks.hold(ours.get("client cmd") == "client|list", f"and says what the client did last: {ours.get('client cmd')}")


def knows_its_rate(port: int) -> bool:
    wire = Wire(port, 2)
    info = wire.ask([b"INFO"])[1]
    wire.close()
    return b"instantaneous_ops_per_sec" in info


def told(port: int) -> dict[str, str]:
    wire = Wire(port, 2)
    wire.ask([b"FLUSHALL"])
    wire.ask([b"CONFIG", b"RESETSTAT"])
    for command in COMMANDS:
        wire.ask(words(command))
    info = wire.ask([b"INFO"])[1].decode()
    line = wire.ask([b"CLIENT", b"LIST"])[1].decode().strip().split("\n")[-1]
    wire.close()
    fields = dict(field.split(":", 1) for field in info.split("\r\n") if ":" in field)
    return fields | {f"client {name}": value for name, value in (field.split("=", 1) for field in line.split(" "))}


def words(command: str) -> Words:
    return [word.encode() for word in command.split()]


def form(value: str) -> str:
    """Digits and letters of a number, or that it is a text."""
    number = re.fullmatch(r"\d+(\.\d+)?([BKMGT]?)", value)
    return ("a size" if number[2] else "a number") if number else "a text"
