"""What nodes of two programs do together when nothing else is under way."""

import json
import time
import urllib.error
import urllib.request
from typing import Any

import dials
from checks import Checks
from cluster import Cluster, Node
from commands import Lightcone
from counters import Counters
from polling import TIMEOUT_S, comes
from rolling import Program
from wire import Wire

CONSENSUS_LEVEL = 13


class Mixture:
    """A cluster whose nodes may run two programs, and both programs' command lines."""

    def __init__(self, cluster: Cluster, programs: list[Program], checks: Checks) -> None:
        self.cluster, self.programs, self.checks = cluster, programs, checks
        self.number, self.counters = 0, Counters(cluster.nodes, checks)

    def look(self, when: str, all_new: bool = False) -> None:
        """`all_new`: nobody goes back from here, so what only the new program knows is written."""
        self.number += 1
        self.both_ways(when)
        self.catalogue(when)
        self.widened(when)
        self.consensus(when, all_new)
        self.transaction_with_id(when, all_new)
        self.counters.look(when, self.number, exact=all_new)
        self.sessions(when)
        self.tools(when)

    def both_ways(self, when: str) -> None:
        """A write in each region is read in each other."""
        missing = []
        for node in self.cluster.nodes:
            Wire(node.region.resp_port).ask("SET", f"both:{node.name}", f"{self.number}")
        for node in self.cluster.nodes:
            wire = Wire(node.region.resp_port)
            for other in self.cluster.nodes:
                key = f"both:{other.name}"
                if not comes(lambda wire=wire, key=key: wire.ask("GET", key).reply == f"{self.number}"):
                    missing.append(f"{other.name} -> {node.name}")
            wire.close()
        self.checks.hold(not missing, f"{when}: writes of each region arrive in each {missing or ''}".rstrip())

    def catalogue(self, when: str) -> None:
        """A table is declared at one node, changed at the next and dropped at the third, by both programs in turn."""
        name, nodes = f"made{self.number}", self.cluster.nodes
        first, second = self.programs if self.number % 2 else reversed(self.programs)
        changes = [
            (nodes[self.number % 3], first, ["table", "create", name, "--merge", "siblings"], 1),
            (nodes[(self.number + 1) % 3], second, ["table", "alter", name, "--ack", "majority"], 2),
        ]
        for node, program, words, version in changes:
            code, error = commit(program, node, words)
            seen = [other.name for other in nodes if comes(lambda o=other, v=version: version_of(o, name) == v)]
            told = f"{when}: `{' '.join(words[:2])}` of the {program.name} program at {node.name} reaches all regions"
            self.checks.hold(code == 0 and len(seen) == len(nodes), f"{told} {error}".rstrip())
        code, error = commit(first, nodes[(self.number + 2) % 3], ["table", "drop", name])
        gone = all(comes(lambda o=other: version_of(o, name) is None) for other in nodes)
        self.checks.hold(code == 0 and gone, f"{when}: a table is dropped {error}".rstrip())
        self.one_catalogue(f"{when}: one catalogue everywhere")

    def one_catalogue(self, claim: str) -> None:
        """Nodes of level 12 and higher also change the catalogue by themselves, so it can be ahead at one for a moment."""

        def versions() -> list[int]:
            return [node.region.status()["control_plane"]["catalogue_version"] for node in self.cluster.nodes]

        self.checks.hold(comes(lambda: len(set(versions())) == 1), f"{claim}: {versions()}")

    def widened(self, when: str) -> None:
        """A table that is to lie in one more region: releases may know that or not, but all nodes must say the same of it."""
        name = f"wider{self.number}"
        first, second = dials.HOLDERS
        code, error = commit(self.programs[1], self.cluster.nodes[0], ["table", "create", name, "--placement", first])
        known = all(comes(lambda n=node: version_of(n, name) == 1) for node in self.cluster.nodes)
        self.checks.hold(code == 0 and known, f"{when}: a table is placed in one region {error}".rstrip())
        words = ["table", "alter", name, "--placement", f"{first},{second}"]
        at = self.cluster.nodes[self.number % 3]
        code, _, error = Lightcone(self.programs[1].binary).text(*words, "--at", url(at))
        told = error.strip().splitlines()[:1]
        lies = [first] if code else [first, second]
        same = comes(lambda: all(placement_of(node, name) == sorted(lies) for node in self.cluster.nodes))
        found = {node.name: placement_of(node, name) for node in self.cluster.nodes}
        done = f"is refused in all regions: {told[0][:160] if told else ''}" if code else "arrives there"
        self.checks.hold(same, f"{when}: widening a placement {done}" + ("" if same else f" {found}"))
        self.one_catalogue(f"{when}: and still one catalogue")

    def consensus(self, when: str, all_new: bool) -> None:
        """A consensus table is refused while any node runs a release below level 13, and takes writes otherwise."""
        name, nodes = f"agreed{self.number}", self.cluster.nodes
        new, words = self.programs[1], ["table", "create", name, "--preset", "external"]
        if not all_new and self.counters.old_level < CONSENSUS_LEVEL:
            codes = [Lightcone(new.binary).text(*words, "--at", url(node))[0] for node in nodes]
            refused = all(codes) and all(version_of(node, name) is None for node in nodes)
            self.checks.hold(refused, f"{when}: every node refuses a consensus table")
            return
        code, error = commit(new, nodes[0], words)
        known = code == 0 and all(comes(lambda n=node: version_of(n, name) == 1) for node in nodes)
        counts = [Wire(node.region.resp_port).ask("INCR", f"{name}:n").reply for node in nodes]
        self.checks.hold(known and counts == [1, 2, 3], f"{when}: a consensus table counts {counts} {error}".rstrip())
        if all_new and version_of(nodes[0], "homed") is not None:
            code, error = commit(new, nodes[0], ["table", "alter", "homed", "--writers", "consensus"])
            self.checks.hold(code == 0, f"{when}: a home table becomes a consensus table {error}".rstrip())

    def transaction_with_id(self, when: str, all_new: bool) -> None:
        """It needs level 14: a mixed cluster executes nothing of it, and an upgraded one executes it once."""
        key, wire = f"once:{self.number}", Wire(self.cluster.nodes[1].region.resp_port)

        def transact() -> Any:
            if wire.ask("WITH", "ID", "once", "MULTI").reply != "OK":
                return None
            return wire.ask_all([("INCR", key), ("EXEC",)])[1].reply

        if all_new:
            is_right = comes(lambda: transact() == [1]) and transact() == [1] and wire.ask("GET", key).reply == "1"
        else:
            is_right = not isinstance(transact(), list) and wire.ask("GET", key).reply is None
        wire.close()
        self.checks.hold(is_right, f"{when}: a transaction with an id is {'executed once' if all_new else 'refused'}")

    def sessions(self, when: str) -> None:
        """What one node signs, every other takes."""
        refused = []
        for node in self.cluster.nodes:
            token = session(node)
            refused += [f"{node.name} -> {other.name}" for other in self.cluster.nodes if not takes(other, token)]
        self.checks.hold(not refused, f"{when}: each node takes each other's session tokens {refused or ''}".rstrip())

    def tools(self, when: str) -> None:
        """Both programs' command lines understand both programs' nodes."""
        failed = []
        for program in self.programs:
            for node in self.cluster.nodes:
                for words in (["status"], ["table", "list"], ["region", "list"]):
                    code, _, error = Lightcone(program.binary).json(*words, "--at", url(node))
                    failed += [f"{program.name} {' '.join(words)} at {node.name}: {error}"] if code else []
        self.checks.hold(not failed, f"{when}: both command lines speak with every node {failed[:1] or ''}".rstrip())


def commit(program: Program, node: Node, words: list[str]) -> tuple[int, str]:
    """A cluster whose leader has just been stopped cannot commit changes for a moment."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        code, _, error = Lightcone(program.binary).text(*words, "--at", url(node))
        if code == 0 or time.monotonic() > deadline:
            return code, error.strip()
        time.sleep(0.2)


def version_of(node: Node, table: str) -> int | None:
    try:
        return int(asked(f"{url(node)}/v1/tables/{table}")["version"])
    except urllib.error.HTTPError:
        return None


def placement_of(node: Node, table: str) -> list[str]:
    """Where it lies, by this node."""
    return sorted(asked(f"{url(node)}/v1/tables/{table}")["policy"]["placement"])


def session(node: Node) -> str:
    with urllib.request.urlopen(urllib.request.Request(f"{url(node)}/v1/sessions", method="POST"), timeout=TIMEOUT_S) as answer:
        return str(json.load(answer)["session"])


def takes(node: Node, token: str) -> bool:
    """Whether a read that waits for what the session saw is answered: nothing stands there."""
    request = urllib.request.Request(f"{url(node)}/v1/tables/default/records/none", headers={"Lightcone-Session": token})
    try:
        urllib.request.urlopen(request, timeout=TIMEOUT_S).close()
    except urllib.error.HTTPError as error:
        return bool(json.load(error)["code"] == "no_such_record")
    return False


def asked(where: str) -> Any:
    with urllib.request.urlopen(where, timeout=TIMEOUT_S) as answer:
        return json.load(answer)


def url(node: Node) -> str:
    return f"http://127.0.0.1:{node.region.http_port}"
