"""The cost of users and the audit log: `pytest -s tests/residency/measure_access.py`, on a release build.

Two nodes run side by side, and take turns under the same pipelined load on a restricted table. One has neither users nor
an audit log. The other has both, and its client has a role with key patterns. The target is a ratio of 0.97.
"""

import os
import statistics
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import Node

ROUNDS, REQUESTS = 9, int(os.environ.get("REQUESTS", "400000"))


def processor_s(node: Node) -> float:
    assert node.process is not None
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(node: Node, login: list[str], words: list[str]) -> tuple[float, float]:
    """Requests per second, and per second of the node's processor time."""
    command = ["redis-benchmark", "-p", str(node.port), "-n", str(REQUESTS), "-P", "16", "-r", "100000", "--csv"]
    before = processor_s(node)
    done = subprocess.run([*command, *login, *words], capture_output=True, text=True, timeout=60, check=True)
    return float(done.stdout.splitlines()[-1].split(",")[1].strip('"')), REQUESTS / (processor_s(node) - before)


def test_cost_of_users_and_audit(new_node: Callable[..., Node]) -> None:
    plain, guarded = new_node(), new_node()
    for node in (plain, guarded):
        node.start()
        assert node.run("table", "create", "people", "--placement", "us-east").returncode == 0
    guarded.run("audit", "enable")
    guarded.run("role", "set", "app", "+@read +@write +config|get -@dangerous ~orders:* ~people:* region:us-east")
    guarded.run("user", "set", "app", "on >app role:app +config|get")
    sides = [(plain, []), (guarded, ["--user", "app", "-a", "app"])]
    for words in (["SET", "people:__rand_int__", "x" * 100], ["GET", "people:__rand_int__"]):
        ratios = []
        for turn in range(ROUNDS):
            results = {node: measure(node, login, words) for node, login in (sides[::-1] if turn % 2 else sides)}
            ratios.append(
                [with_it / without for with_it, without in zip(results[guarded], results[plain], strict=True)]
            )
        for name, values in zip(("throughput", "per processor second"), zip(*ratios, strict=True), strict=True):
            print(
                f"{words[0]} {name}: median ratio {statistics.median(values):.3f}, {min(values):.3f} to {max(values):.3f}"
            )
    assert f"{ROUNDS * REQUESTS}" in guarded.run("audit", "report").stdout, "every command was counted"
