"""List-append and bank clients on every node. The simulator's checker judges the history of the appends."""

import json
import random
import subprocess
import threading
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Self

import redis
from harness import Cluster, wait_until

# ["append", key, element] or ["r", key, elements]
Step = list[Any]

APPENDS_PER_KEY = 16
# These errors promise that a write had no effect.
NOT_APPLIED = ("NOHOME", "CROSSHOME", "DISKFULL")
# An empty argument stands for a read.
APPEND_SCRIPT = """
local results = {}
for i, key in ipairs(KEYS) do
    results[i] = ARGV[i] == '' and (redis.call('GET', key) or '') or redis.call('APPEND', key, ARGV[i])
end
return results"""
TRANSFER_SCRIPT = """
if tonumber(redis.call('GET', KEYS[1]) or 0) < -100 then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1])
return redis.call('INCRBY', KEYS[2], ARGV[1])"""


class Workload:
    """Runs while its `with` block does. `prefixes` are key prefixes, one for each primary."""

    def __init__(self, cluster: Cluster, prefixes: Sequence[str], clients_per_region: int = 3) -> None:
        self.cluster, self.prefixes = cluster, list(prefixes)
        self.accounts = [f"{prefix}account{number}" for prefix in prefixes for number in range(2)]
        self.clients = cluster.nodes * max(1, clients_per_region * len(cluster.regions) // len(cluster.nodes))
        self.lock, self.done = threading.Lock(), threading.Event()
        self.history: list[dict[str, Any]] = []
        self.appended: Counter[str] = Counter()
        self.counts: Counter[str] = Counter()
        self.wrong_totals: list[str] = []

    def __enter__(self) -> Self:
        self.pool = ThreadPoolExecutor(len(self.clients))
        self.running = [self.pool.submit(self.run_client, node, seed) for seed, node in enumerate(self.clients)]
        return self

    def __exit__(self, *_: object) -> None:
        self.done.set()
        self.pool.shutdown()
        for client in self.running:
            client.result()

    def wait_for_more(self, what: str = "ok", count: int = 10) -> None:
        before = self.counts[what]
        wait_until(lambda: self.counts[what] >= before + count, f"{count} more of {what}: {self.counts}", timeout_s=60)

    def run_client(self, node: str, seed: int) -> None:
        rng, client = random.Random(seed), self.cluster.redis(node, socket_timeout=3)
        while not self.done.wait(0.005):
            try:
                # No request is recorded for a node that is down.
                client.ping()
                choice = rng.random()
                if choice < 0.7:
                    form, steps = self.draw(rng)
                    if self.append(client, form, steps) and all(kind == "r" for kind, _, _ in steps):
                        self.counts[f"reads in {node.partition('/')[0]}"] += 1
                elif choice < 0.85:
                    self.transfer(client, rng)
                else:
                    self.audit(client, node, "strong" if choice < 0.89 else "eventual")
            except redis.RedisError as error:
                self.counts[f"error {type(error).__name__} {str(error).split(' ')[0]}"] += 1
                self.done.wait(0.05)

    def draw(self, rng: random.Random) -> tuple[str, list[Step]]:
        form = rng.choice(["command", "command", "command", "mget", "multi", "multi", "script", "watch"])
        prefixes = self.prefixes if rng.random() < 0.6 else [rng.choice(self.prefixes)]
        reads_only, steps = form == "mget" or rng.random() < 0.2, []
        for position in range(1 if form == "command" else rng.randint(2, 4)):
            slot = f"{rng.choice(prefixes)}list{rng.randrange(4)}"
            is_read = reads_only or rng.random() < 0.4 or (form, position) == ("watch", 0)
            with self.lock:
                key = f"{slot}.{self.appended[slot] // APPENDS_PER_KEY}"
                self.appended[slot] += not is_read
                steps.append(["r", key, None] if is_read else ["append", key, self.appended[slot]])
        return form, steps

    def append(self, client: redis.Redis, form: str, steps: list[Step]) -> bool:
        """Runs a list-append transaction and records it. Returns whether it succeeded."""
        with self.lock:
            process = len(self.history)
            self.history.append({"type": "invoke", "process": process, "value": steps})
        outcome, value = "info", steps
        try:
            value = [with_result(step, result) for step, result in zip(steps, send(client, form, steps), strict=True)]
            outcome = "ok"
            self.counts["several primaries"] += len({key.rpartition(":")[0] for _, key, _ in steps}) > 1
        except redis.RedisError as error:
            outcome = "fail" if isinstance(error, Aborted) or str(error).startswith(NOT_APPLIED) else "info"
            if not isinstance(error, Aborted):
                raise
        finally:
            with self.lock:
                self.history.append({"type": outcome, "process": process, "value": value})
                self.counts[outcome] += 1
        return outcome == "ok"

    def transfer(self, client: redis.Redis, rng: random.Random) -> None:
        (source, target), amount = rng.sample(self.accounts, 2), rng.randint(1, 50)
        match rng.choice(["multi", "script", "watch"]):
            case "multi":
                client.pipeline().decrby(source, amount).incrby(target, amount).execute()
            case "script":
                client.eval(TRANSFER_SCRIPT, 2, source, target, amount)
            case _:
                with Connection(client) as connection:
                    connection.call("WATCH", source, target)
                    old = [int(balance or 0) for balance in connection.call("MGET", source, target)]
                    connection.transaction([("MSET", source, old[0] - amount, target, old[1] + amount)])
        self.counts["transfers"] += 1

    def audit(self, client: redis.Redis, node: str, read: str) -> None:
        """The balances start at 0. A node's own rows must add up too, or it shows half a transaction."""
        balances = client.execute_command("WITH", "READ", read, "MGET", *self.accounts)
        self.counts["audits"] += 1
        if sum(int(balance or 0) for balance in balances) != 0:
            self.wrong_totals.append(f"{node}, read={read}: {balances}")

    def finish(self) -> None:
        """After the faults: reads and writes every key, which no lock may prevent, and audits every node."""
        keys = sorted({key for operation in self.history for _, key, _ in operation["value"]})
        client, elements = self.cluster.redis(self.cluster.nodes[0]), iter(range(10**6, 10**7))

        def read_and_write(key: str) -> None:
            steps = lambda: [["r", key, None], ["append", key, next(elements)]]
            wait_until(lambda: self.append(client, "multi", steps()), f"{key} can be written")

        with ThreadPoolExecutor(32) as pool:
            list(pool.map(read_and_write, keys))
            list(pool.map(lambda key: wait_until(lambda: [client.incrby(key, 0)], f"{key} is free"), self.accounts))
        self.cluster.wait_converged()
        for node in self.cluster.nodes:
            self.audit(self.cluster.redis(node), node, "eventual")

    def check(self, path: Path) -> subprocess.CompletedProcess[str]:
        """Writes the history to a file, and runs the `lc-sim` beside the program under test on it."""
        path.write_text("".join(json.dumps(operation) + "\n" for operation in self.history))
        command = [self.cluster.program.with_name("lc-sim"), "--history", path]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


class Aborted(redis.RedisError):
    """`EXEC` found that a watched key had changed."""


class Connection:
    """One connection, without redis-py's transactions: those report a lost connection as a changed key."""

    def __init__(self, client: redis.Redis) -> None:
        self.pool = client.connection_pool

    def __enter__(self) -> Self:
        self.connection = self.pool.get_connection()
        return self

    def __exit__(self, error: object, *_: object) -> None:
        if error:
            self.connection.disconnect()
        self.pool.release(self.connection)

    def call(self, *words: object) -> Any:
        self.connection.send_command(*words)
        return self.connection.read_response()

    def transaction(self, commands: Sequence[Sequence[object]]) -> list[Any]:
        for command in [("MULTI",), *commands]:
            self.call(*command)
        results = self.call("EXEC")
        if results is None:
            raise Aborted
        assert not any(isinstance(result, Exception) for result in results), results
        return results


def send(client: redis.Redis, form: str, steps: list[Step]) -> list[Any]:
    """Returns one result for each step. A list is a string of numbers, so that `MGET` can read several."""
    keys = [key for _, key, _ in steps]
    commands = [("GET", key) if kind == "r" else ("APPEND", key, f"{element} ") for kind, key, element in steps]
    with Connection(client) as connection:
        match form:
            case "command":
                return [connection.call(*commands[0])]
            case "mget":
                return connection.call("MGET", *keys)
            case "script":
                arguments = [command[2] if command[0] == "APPEND" else "" for command in commands]
                return connection.call("EVAL", APPEND_SCRIPT, len(keys), *keys, *arguments)
            case "watch":
                connection.call("WATCH", keys[0])
                return [connection.call(*commands[0]), *connection.transaction(commands[1:])]
            case _:
                return connection.transaction(commands)


def with_result(step: Step, result: Any) -> Step:
    return ["r", step[1], [int(element) for element in (result or "").split()]] if step[0] == "r" else step
