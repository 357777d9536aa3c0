"""Writes unique strings, the canaries, into restricted tables, and searches for them where they must not be."""

import itertools
import random
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grammar
import redis
from harness import Cluster, wait_until
from payloads import with_footer

INSIDE, ALSO_INSIDE, OUTSIDE = REGIONS = ("eu-west", "eu-central", "us-east")
# Every canary starts with this. It has no repeated part, so a compressed block still contains it at least once.
MARKER = "Cnry7Qz"
# The restricted tables: a partition, a table with a home, and a partition with global fields.
TABLES = ("users:eu", "orders", "customers:eu")

COMMANDS = grammar.commands(Path(__file__).parents[2] / "docs/reference/commands.md")
# Every command on keys is generated from the reference, so a new one is covered once it is documented.
NOT_GENERATED_GROUPS = {"Connection", "Server", "Transactions", "Scripts", "Messages", "Quotas"}
# FLUSHALL and FLUSHDB would remove the evidence, and MOVE is a request to copy a record into another table.
SKIPPED = {"FLUSHALL", "FLUSHDB", "MOVE", "RECEIPT", "SESSION"}
NOT_GENERATED = {*SKIPPED, "BLMOVE", "DELEX", "LINSERT", "LMOVE", "RESOLVE", "WITH"}
KEY_WORDS = {"key", "key1", "key2", "source", "destination", "newkey"}
TEXT_WORDS = {"value", "field", "member", "element", "pivot", "group", "consumer"}
# All other placeholders become 1.
FIXED_WORDS = {
    **dict.fromkeys(("seconds", "milliseconds"), "1000000"),
    **dict.fromkeys(("db", "destination-db", "cursor", "index", "start", "min-idle-time"), "0"),
    **dict.fromkeys(("id", "last-id"), "9-1"),
    "unix-time-seconds": "4000000000",
    "unix-time-milliseconds": "4000000000000",
    "timeout": "0.01",
    "type": "hash",
    "encoding": "u8",
    "unit": "km",
}
SCRIPT = "redis.call('HSET', KEYS[1], ARGV[1], ARGV[1]) redis.call('INCR', KEYS[2]) return redis.call('HGETALL', KEYS[1])"
LIBRARY = "#!lua name=canary\nredis.register_function('put', function(k, a) return redis.call('SET', k[1], a[1]) end)"


def files_with_canaries(directory: Path, text: str = MARKER) -> list[Path]:
    """The files below a directory that contain a canary. Objects of an archive are decompressed."""
    return [path for path in directory.rglob("*") if text.encode() in content(path)]


def content(path: Path) -> bytes:
    try:
        data = path.read_bytes()
    except OSError:
        # A directory, or a file that the node has just removed.
        return b""
    if data.startswith(b"LCARCH\r\n"):
        return data + subprocess.run(["zstd", "-dc"], input=data[12:-32], capture_output=True, check=False).stdout
    return data


class Scene:
    """A cluster of `REGIONS`. `frames` is the directory in `LIGHTCONE_TEST_FRAMES`, if the nodes capture frames."""

    def __init__(self, cluster: Cluster, frames: Path | None = None) -> None:
        self.cluster, self.frames = cluster, frames
        self.numbers, self.dice = itertools.count(1), random.Random(1)
        for region in cluster.regions:
            cluster.cli("region", "set", region, "--jurisdictions", region.partition("-")[0])

    def canary(self) -> str:
        return f"{MARKER}{next(self.numbers)}"

    def key(self, table: str) -> str:
        """A new key. It contains a canary, except for every other key of the table whose numeric keys are global."""
        number = next(self.numbers)
        return f"{table}:{number}" if table == "customers:eu" and self.dice.random() < 0.5 else f"{table}:{self.canary()}"

    def create_tables(self) -> None:
        create = self.cluster.create_table
        create("users", "--partitioned")
        create("users:eu", "--within", "eu")
        create("users:us")
        create("orders", "--within", "eu", "--home", INSIDE)
        create("customers", "--partitioned")
        create("customers:eu", "--within", "eu", "--global-fields", "plan,visits")
        wait_until(lambda: self.cluster.redis(ALSO_INSIDE).set("orders:0", "ready"), "orders has a primary")

    def write_everything(self, region: str = ALSO_INSIDE) -> None:
        """Sends canaries through every command and API. Outside the jurisdiction they must all be refused."""
        connection = redis.Connection(host="127.0.0.1", port=self.cluster.resp_port(region), socket_timeout=120)
        succeeded: set[str] = set()
        errors: dict[str, str] = {}
        for table in TABLES:
            commands = [*self.generated_commands(table), *self.other_commands(table), *self.restores(table)]
            # A pipeline shares its disk syncs and round trips.
            connection.send_packed_command(connection.pack_commands(commands))
            for words in commands:
                try:
                    connection.read_response()
                    succeeded.add(words[0])
                except redis.ResponseError as error:
                    errors.setdefault(words[0], f"{words}: {error}")
                    assert region != OUTSIDE or MARKER not in str(error), f"{words}: {error}"
            self.use_http(table, region)
            self.use_messages(table, region)
        connection.disconnect()
        failing = [error for name, error in errors.items() if name not in succeeded]
        assert region == OUTSIDE or not failing, f"these commands never succeeded: {failing}"

    def restores(self, table: str) -> list[list[Any]]:
        """The commands that need a valid payload: here a set with one canary."""
        key, members = self.key(table), [self.canary().encode() for _ in range(2)]
        first, second = (with_footer(bytes([2, 1, len(member)]) + member) for member in members)
        return [["RESTORE", key, "0", first], ["RESTOREPART", key, second]]

    def generated_commands(self, table: str) -> Iterator[list[str]]:
        """Each command in its shortest form and with random options, on keys that exist."""
        for command in COMMANDS:
            if command.group in NOT_GENERATED_GROUPS or command.name in NOT_GENERATED:
                continue
            shortest = [
                list(grammar.expanded([it for it in choice if not isinstance(it, grammar.Optional) or it.is_required], self.dice))
                for choice in command.choices
            ]
            for parts in (*shortest, command.draw(self.dice)):
                key, text = self.key(table), self.canary()
                yield from seed(command, key, text)
                yield [command.name, *(fill(command, part, parts, key, text) for part in parts)]

    def other_commands(self, table: str) -> Iterator[list[str]]:
        """Commands whose syntax cannot be generated. Some also write a key that every region has."""
        key, text = self.key(table), self.canary()
        yield from (["SET", key, text], ["RESOLVE", key, "-", text], ["DELEX", key])
        yield from (["RPUSH", key, text], ["LINSERT", key, "AFTER", text, text], ["LMOVE", key, key, "LEFT", "RIGHT"])
        yield from (["BLMOVE", key, key, "LEFT", "RIGHT", "1"], ["DEL", key])
        yield from (["WATCH", key], ["MULTI"], ["HSET", key, "plan", "pro", text, text], ["HGETALL", key], ["EXEC"])
        yield from (["MULTI"], ["HGETALL", key], ["SET", "open:1", "public"], ["EXEC"])
        yield ["EVAL", SCRIPT, "2", key, f"{table}:7", text]
        document = self.key(table)
        yield from (["JSON.SET", document, "$", f'{{"{text}":[]}}'], ["JSON.ARRAPPEND", document, f'["{text}"]', f'"{text}"'])
        stock = self.key(table)
        yield from (["QUOTA.CREATE", stock, "9"], ["QUOTA.RESERVE", stock], ["QUOTA.ADD", stock, "1"], ["QUOTA.INFO", stock])
        yield from (["QUOTA.WRITEOFF", stock, "RETIRED"], ["RATELIMIT", self.key(table), "9", "1000000000"])
        yield ["WITH", "ID", text, "EVAL", SCRIPT, "2", key, "open:2", text]
        yield ["WITH", "READ", "quorum(2)", "HGETALL", key]
        yield ["WITH", "ACK", "all", "TRACEPARENT", f"00-{'1' * 32}-{'2' * 16}-01", "HSET", key, text, text]
        yield from (["FUNCTION", "LOAD", "REPLACE", LIBRARY], ["FCALL", "put", "1", self.key(table), text])

    def use_http(self, table: str, region: str) -> None:
        text, records = self.canary(), f"/v1/tables/{table}/records"
        requests: list[tuple[str, str, Any]] = [
            ("PUT", f"{records}/{text}", {"value": text}),
            ("POST", f"{records}/{text}/resolve", {"context": "-", "value": text}),
            ("PUT", f"{records}/{text}/expiry", {"ttl_ms": 1000000}),
            ("GET", f"{records}/{text}", None),
            ("POST", f"{records}/{text}n/increment", {}),
            ("PUT", f"{records}/77/fields/{text}", {"value": text}),
            ("PATCH", f"{records}/77/fields", {"plan": "pro", text: text}),
            ("POST", f"{records}/77/fields/{text}n/increment", {}),
            ("PUT", f"{records}/78/members/{text}", None),
            ("PUT", f"{records}/79/scores/{text}", {"score": 1}),
            ("POST", f"{records}/79/scores/{text}/increment", {}),
            ("DELETE", f"{records}/{text}n", None),
            ("POST", "/v1/transactions", {"then": [["SET", f"{table}:{text}t", text]]}),
        ]
        for method, path, body in requests:
            status, answer = self.cluster.http(method, path, body, node=region)
            assert status == 421 if region == OUTSIDE else status < 300, f"{method} {path}: {answer}"
        other = OUTSIDE if region != OUTSIDE else INSIDE
        for words in (["SET", f"{table}:{text}", text], ["KEYS", f"{table.partition(':')[0]}:*"]):
            answer = self.cluster.http("POST", "/v1/commands", {"region": other, "words": words}, node=region)[1]
            assert MARKER not in str(answer), answer

    def use_messages(self, table: str, region: str) -> None:
        channel, client = f"{table}:{self.canary()}", self.cluster.redis(region)
        if region == OUTSIDE:
            return
        listener, outsider = client.pubsub(), self.cluster.redis(OUTSIDE).pubsub()
        outsider.psubscribe("*")
        listener.subscribe(channel, f"__keyspace@0__:{channel}")
        listener.psubscribe(f"{channel}*", f"{table.partition(':')[0]}:*{self.canary()}")
        listener.ssubscribe(channel)
        wait_until(lambda: client.publish("open", "public"), "the outside subscriber is known")
        wait_until(lambda: self.cluster.redis(INSIDE).publish(channel, self.canary()), "the subscriber is known")
        client.spublish(channel, self.canary())
        listener.close()
        outsider.close()

    def settle(self) -> None:
        """Waits until every node has applied every earlier write."""
        for source in self.cluster.nodes:
            mark = str(wait_until(lambda source=source: self.cluster.redis(source).incr(f"barrier:{source}"), "a write"))
            for node in self.cluster.nodes:
                client = self.cluster.redis(node)
                wait_until(lambda c=client, s=source, m=mark: c.get(f"barrier:{s}") == m, f"{node} has caught up", 90)

    def found_in(self, region: str) -> list[str]:
        """The places in a region that contain a canary: received frames, files with the log, and monitoring routes."""
        nodes = [node for node in self.cluster.nodes if node.partition("/")[0] == region]
        found = [f"file {path}" for node in nodes for path in files_with_canaries(self.cluster.directory(node))]
        if self.frames:
            captured = list(self.frames.glob(f"{region}.*"))
            assert captured and all(path.stat().st_size for path in captured), "the frames are captured"
            found += [f"frames {path.name}" for path in captured if MARKER.encode() in content(path)]
        paths = [it for it, verbs in self.cluster.http("GET", "/v1/openapi.json")[1]["paths"].items() if "get" in verbs]
        paths = [path for path in paths if "{" not in path] + ["/v1/rpo?keys=true"]
        for node, path in itertools.product(nodes, paths):
            if MARKER in str(self.cluster.http("GET", path, node=node)[1]):
                found.append(f"route {path}")
        return found


def seed(command: grammar.Command, key: str, text: str) -> Iterator[list[str]]:
    """Creates the key that a command works on."""
    if command.group == "Streams":
        yield from (["XADD", key, "5-1", text, text], ["XGROUP", "CREATE", key, text, "0"])
    elif command.group == "HyperLogLog":
        yield ["PFADD", key, text]
    elif command.group in ("Sorted sets", "Geo") or command.name.startswith("BZ"):
        yield ["ZADD", key, "1", text]
    elif command.group in ("Lists", "Blocking commands"):
        yield ["RPUSH", key, *(["1"] if command.name.startswith("SORT") else [text, text])]
    elif command.group == "Sets":
        yield ["SADD", key, text]
    elif command.group in ("Hashes", "Keys and expiry"):
        yield ["HSET", key, "plan", "pro", f"{text}x", text]
    elif command.group != "Counters":
        yield ["SET", key, text]


def fill(command: grammar.Command, part: grammar.Part, parts: list[grammar.Part], key: str, text: str) -> str:
    word = part.word
    if part.is_literal:
        return word.partition("/")[0]
    if word in KEY_WORDS:
        return f"{key}0" if word in ("destination", "newkey") else key
    if word in TEXT_WORDS or word == "pattern":
        return text
    if word == "numfields":
        return str(sum(other.word == "field" for other in parts))
    if word in ("numkeys", "numids"):
        return str(sum(other.word == word[3:-1] for other in parts))
    if word in ("min", "max") and "LEX" in command.name:
        return f"[{text}"
    if word == "milliseconds" and command.name.startswith("XREAD"):
        return "1"
    return FIXED_WORDS.get(word, "1")
