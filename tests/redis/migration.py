"""Sources, data and comparisons for the tests of import and export."""

import json
import os
import random
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import redis
from harness import wait_until

Start = Callable[..., int]
FAR_MS = 4_000_000_000_000
LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"


def client(port: int, database: int = 0, **options: Any) -> redis.Redis:
    """A client that returns replies as they are."""
    raw = redis.Redis(host="127.0.0.1", port=port, db=database, protocol=2, socket_timeout=60, retry=None, **options)
    raw.response_callbacks.clear()
    return raw


def url(port: int, user: str = "") -> str:
    return f"redis://{user and user + '@'}127.0.0.1:{port}"


@contextmanager
def running_redis(directory: Path, port: int, *options: str, variable: str | None = None) -> Iterator[subprocess.Popen]:
    """Debian's `redis-server`, or the program that `cargo xtask redis` names in this environment variable."""
    directory.mkdir(exist_ok=True)
    command = [os.environ[variable] if variable else "redis-server", "--bind", "127.0.0.1", "--port", str(port)]
    command += ["--save", "", "--dir", str(directory), "--repl-diskless-sync-delay", "0", *options]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: client(port).ping(), "the server starts")
            yield process
        finally:
            process.kill()


def fill(port: int) -> None:
    """Every type, in its compact and its large encoding."""
    with client(port).pipeline(transaction=False) as pipeline:
        run = pipeline.execute_command
        numbers = [0, 127, 128, -1, -4096, 4095, 4096, -32769, 2**23, 2**31, -(2**63)]
        texts = [*numbers, "", "a", "b" * 64, "c" * 4096, "d" * 16_378, b"\0\xff\r\n"]
        for at, text in enumerate(texts):
            run("SET", f"string:{at}", text)
        run("SET", b"\xff key\r\n", "x", "PXAT", FAR_MS)
        for name, elements in [("small", numbers), ("mixed", [1, "a"]), ("odd", texts), ("many", range(5000))]:
            run("RPUSH", f"list:{name}", *elements)
            run("SADD", f"set:{name}", *elements)
            run("HSET", f"hash:{name}", *[part for element in elements for part in (element, element)])
            run("ZADD", f"zset:{name}", *[part for at, element in enumerate(elements) for part in (at / 3, element)])
            for at, element in enumerate(elements):
                run("XADD", f"stream:{name}", f"{at // 3 + 1}-{at}", "f", element, *(["g", at] if at % 4 == 1 else []))
            run("XGROUP", "CREATE", f"stream:{name}", "workers", 0)
            run("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 2, "STREAMS", f"stream:{name}", ">")
            run("XDEL", f"stream:{name}", "1-1")
        for kind in ("list", "set", "hash", "zset", "stream"):
            run("PEXPIREAT", f"{kind}:many", FAR_MS)
        run("ZADD", "zset:infinite", "-inf", "a", "inf", "b", "1e300", "c")
        run("XGROUP", "CREATE", "stream:empty", "idle", "$", "MKSTREAM")
        run("SETBIT", "bits", 100_000, 1)
        run("PFADD", "visitors:sparse", *range(20))
        run("PFADD", "visitors:dense", *range(5000))
        run("GEOADD", "shops", 13.361389, 38.115556, "Palermo", 15.087269, 37.502669, "Catania")
        pipeline.execute()
    client(port, 3).execute_command("SET", "string:0", "in database 3")


def random_write(dice: random.Random) -> list[object]:
    n, m, v = dice.randrange(8), dice.randrange(8), dice.randrange(50)
    return dice.choice([
        ["INCR", f"n:{n}"], ["APPEND", f"a:{n}", v], ["SET", f"s:{n}", v, "EX", 9999], ["DEL", f"s:{n}", f"a:{m}"],
        ["RPUSH", f"l:{n}", v, v], ["LMOVE", f"l:{n}", f"l:{m}", "LEFT", "RIGHT"], ["RENAME", f"l:{n}", f"l:{m}"],
        ["SADD", f"t:{n}", v], ["SPOP", f"t:{n}"], ["SUNIONSTORE", f"t:{n}", f"t:{m}", "t:0"],
        ["HINCRBY", f"h:{n}", v, 2], ["EXPIRE", f"h:{n}", 9999], ["PERSIST", f"h:{n}"], ["MOVE", f"n:{n}", 3],
        ["ZINCRBY", f"z:{n}", 0.5, v], ["ZPOPMIN", f"z:{n}"], ["COPY", f"z:{n}", f"z:{m}", "DB", 3, "REPLACE"],
        ["XADD", f"x:{n}", "MAXLEN", "~", 20, "*", "f", v], ["XGROUP", "CREATE", f"x:{n}", "g", 0, "MKSTREAM"],
        ["XREADGROUP", "GROUP", "g", f"c{m}", "COUNT", 2, "STREAMS", f"x:{n}", ">"], ["SETBIT", f"b:{n}", v, v % 2],
        ["PFADD", f"visitors:{n}", v], ["PUBLISH", "news", v], ["INCRBYFLOAT", f"f:{n}", 0.1],
        ["EVAL", "redis.call('incr', KEYS[1]) redis.call('lpush', KEYS[2], 1)", 2, f"n:{n}", f"l:{m}"],
    ])  # fmt: skip


@contextmanager
def writing(port: int) -> Iterator[None]:
    """Random writes, few of which are safe to repeat."""
    stop = threading.Event()

    def write() -> None:
        dice, clients = random.Random(1), [client(port), client(port, 3)]
        for _ in range(200_000):
            if stop.wait(0.002):
                return
            pipeline = dice.choice(clients).pipeline(transaction=dice.random() < 0.3)
            for _ in range(2):
                pipeline.execute_command(*random_write(dice))
            pipeline.execute(raise_on_error=False)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def contents(*ports: int, databases: tuple[int, ...] = (0, 3)) -> dict[tuple[int, bytes], Any]:
    """What ordinary commands return for every key. It does not use DUMP, which is under test."""
    found = {}
    for port in ports:
        for database in databases:
            run = client(port, database).execute_command
            for key in run("KEYS", "*"):
                found[database, key] = (value(run, key), run("PEXPIRETIME", key))
    return found


def value(run: Any, key: bytes) -> Any:
    match run("TYPE", key):
        case b"string" if key.startswith(b"visitors:"):
            return run("PFCOUNT", key)
        case b"string":
            return run("GET", key)
        case b"list":
            return run("LRANGE", key, 0, -1)
        case b"set":
            return set(run("SMEMBERS", key))
        case b"hash":
            return pairs(run("HGETALL", key))
        case b"zset":
            return [(member, float(score)) for member, score in pairs(run("ZRANGE", key, 0, -1, "WITHSCORES")).items()]
    about = pairs(run("XINFO", "STREAM", key))
    groups = [pairs(group) for group in run("XINFO", "GROUPS", key)]
    groups = [(it[b"name"], it[b"last-delivered-id"], run("XPENDING", key, it[b"name"])) for it in groups]
    return run("XRANGE", key, "-", "+"), about[b"last-generated-id"], about[b"entries-added"], groups


def pairs(flat: list[Any]) -> dict[Any, Any]:
    return dict(zip(flat[::2], flat[1::2], strict=True))


def assert_same(one: dict[Any, Any], other: dict[Any, Any]) -> None:
    different = [key for key in one.keys() | other.keys() if one.get(key) != other.get(key)]
    assert one and not different, "\n".join(f"{key}: {one.get(key)!r:.200} != {other.get(key)!r:.200}" for key in different)


def transfer(*arguments: object, status: int = 0, piped: bytes = b"") -> dict[str, Any]:
    """Runs `lightcone import` or `export`, and returns its result."""
    command = [os.environ["LIGHTCONE"], *map(str, arguments), "--json"]
    done = subprocess.run(command, capture_output=True, input=piped, timeout=180, check=False)
    assert done.returncode == status, done.stdout[-2000:] + done.stderr[-2000:]
    return json.loads(done.stdout.splitlines()[-1])


def failures(result: dict[str, Any]) -> dict[str, str]:
    return {failure["key"]: failure["cause"] for failure in result["failures"]}


class Following:
    """`lightcone import --follow`, killed at the end of the stack unless it has ended."""

    def __init__(self, stack: ExitStack, source: int, target: int, *options: object, user: str = "") -> None:
        command = [os.environ["LIGHTCONE"], "import", "--from", url(source, user), "--to", url(target), "--follow", "--json"]
        self.process = stack.enter_context(subprocess.Popen([*command, *map(str, options)], stdout=subprocess.PIPE))
        stack.callback(self.process.kill)
        timer = threading.Timer(180, self.process.kill)
        timer.start()
        stack.callback(timer.cancel)

    def wait_ready(self, snapshots: int = 0, phase: str = "following") -> dict[str, Any]:
        line = {}
        for line in map(json.loads, self.process.stdout):
            if line["phase"] in (phase, "following") and line["counts"]["snapshots"] >= snapshots:
                return line
        raise AssertionError(f"the import ended: {line}")

    def wait_for(self, condition: Callable[[dict[str, Any]], bool]) -> dict[str, Any]:
        """The next line of progress that meets a condition."""
        return next(line for line in map(json.loads, self.process.stdout) if condition(line))

    def result(self, status: int) -> dict[str, Any]:
        last = self.process.stdout.readlines()[-1]
        assert self.process.wait() == status, last
        return json.loads(last)

    def cut_over(self, status: int = 0) -> dict[str, Any]:
        self.process.terminate()
        return self.result(status)
