"""The processor use of idle nodes, without the dev cluster's WAN emulation. Runs only when it is named; use `pytest -s`."""

import time
from collections.abc import Callable, Sequence

from harness import Node

SETTLE_S, IDLE_S = 5, 20


def processor_seconds(node: Node) -> float:
    """Reads the process's clock, because a request would wake the node."""
    # This is the id that Linux' `clock_getcpuclockid` returns.
    return time.clock_gettime(~node.process.pid << 3 | 2)


def report(what: str, nodes: Sequence[Node]) -> None:
    time.sleep(SETTLE_S)
    before = sum(map(processor_seconds, nodes))
    time.sleep(IDLE_S)
    share = (sum(map(processor_seconds, nodes)) - before) / IDLE_S / len(nodes)
    print(f"\n{what}: {100 * share:.2f} % of a core")


def test_idle(new_node: Callable[..., Node]) -> None:
    nodes = [new_node()]
    nodes[0].start()
    report("alone", nodes)
    for region in ("eu-west", "ap-northeast"):
        nodes.append(new_node(region, nodes[0]))
        nodes[-1].start()
    report("with two peers", nodes)
    nodes[0].cli("table", "create", "orders", "--home", "us-east")
    report("with two peers and a home table", nodes)
