"""What the nodes and command lines of two releases must do together."""

import json
import urllib.error
import urllib.request
from typing import Any

import dials
from cluster import Cluster, Node
from counters import Counters, ask
from harness import wait_until
from harness.waiting import TIMEOUT_S
from programs import Program
from wire import Wire

CONSENSUS_LEVEL, TRANSACTION_ID_LEVEL = 13, 14


class Mixture:
    """`programs` are the previous one and the new one."""

    def __init__(self, cluster: Cluster, programs: list[Program]) -> None:
        self.nodes, self.programs, self.new = cluster.nodes, programs, programs[1]
        self.number, self.counters = 0, Counters(cluster.nodes)

    def verify(self, all_new: bool = False) -> None:
        """With `all_new` no node is rolled back any more, so the features of the new release must work."""
        self.number += 1
        self.replication()
        self.catalogue()
        self.wider_placement()
        self.consensus(all_new)
        self.transaction_with_id(all_new or self.counters.old_level >= TRANSACTION_ID_LEVEL)
        self.counters.verify(self.number, all_new)
        self.sessions()
        self.command_lines()

    def at(self, offset: int) -> tuple[str, str]:
        """The option for one of the nodes, which take turns."""
        return "--at", url(self.nodes[(self.number + offset) % len(self.nodes)])

    def wait_for_table(self, name: str, version: int | None) -> None:
        wait_until(lambda: all(version_of(node, name) == version for node in self.nodes), f"{name} has version {version}")

    def wait_for_one_catalogue(self) -> None:
        """Nodes of level 12 and higher also change the catalogue by themselves, so it can be ahead at one for a moment."""

        def versions() -> set[int]:
            return {node.region.status()["control_plane"]["catalogue_version"] for node in self.nodes}

        wait_until(lambda: len(versions()) == 1, "all nodes have the same catalogue")

    def replication(self) -> None:
        keys, value = [f"both:{node.name}" for node in self.nodes], str(self.number)
        for node, key in zip(self.nodes, keys, strict=True):
            ask(node, "SET", key, value)
        wait_until(lambda: all(ask(node, "GET", key) == value for node in self.nodes for key in keys), "all writes arrive")

    def catalogue(self) -> None:
        """A table is created at one node, changed at the next and dropped at the third, by both programs in turn."""
        name = f"made{self.number}"
        first, second = self.programs if self.number % 2 else reversed(self.programs)
        first.commit("table", "create", name, "--merge", "siblings", *self.at(0))
        self.wait_for_table(name, 1)
        second.commit("table", "alter", name, "--ack", "majority", *self.at(1))
        self.wait_for_table(name, 2)
        first.commit("table", "drop", name, *self.at(2))
        self.wait_for_table(name, None)
        self.wait_for_one_catalogue()

    def wider_placement(self) -> None:
        """A release may refuse to add a region to a placement, but all nodes must have the same outcome."""
        name, (first, second) = f"wider{self.number}", dials.HOLDERS
        self.new.commit("table", "create", name, "--placement", first, "--at", url(self.nodes[0]))
        self.wait_for_table(name, 1)
        done = self.new.run("table", "alter", name, "--placement", f"{first},{second}", *self.at(0))
        placement = [first] if done.returncode else sorted([first, second])
        wait_until(lambda: all(placement_of(node, name) == placement for node in self.nodes), f"{name} is in {placement}")
        self.wait_for_one_catalogue()

    def consensus(self, all_new: bool) -> None:
        """A consensus table is refused while any node runs a release below level 13, and takes writes otherwise."""
        name, first = f"agreed{self.number}", ("--at", url(self.nodes[0]))
        create = ("table", "create", name, "--preset", "external")
        if not all_new and self.counters.old_level < CONSENSUS_LEVEL:
            assert all(self.new.run(*create, "--at", url(node)).returncode != 0 for node in self.nodes)
            assert all(version_of(node, name) is None for node in self.nodes)
            return
        self.new.commit(*create, *first)
        self.wait_for_table(name, 1)
        assert [ask(node, "INCR", f"{name}:n") for node in self.nodes] == [1, 2, 3]
        if all_new and version_of(self.nodes[0], "homed") is not None:
            self.new.commit("table", "alter", "homed", "--writers", "consensus", *first)

    def transaction_with_id(self, is_supported: bool) -> None:
        """A cluster below level 14 executes nothing of it, and any other executes it once."""
        key, wire = f"once:{self.number}", Wire(self.nodes[1].region.resp_port)

        def transact() -> Any:
            if wire.ask("WITH", "ID", "once", "MULTI").reply != "OK":
                return None
            return wire.ask_all([("INCR", key), ("EXEC",)])[1].reply

        if is_supported:
            wait_until(lambda: transact() == [1], "a transaction with an id is executed")
            assert transact() == [1] and wire.ask("GET", key).reply == "1"
        else:
            assert not isinstance(transact(), list) and wire.ask("GET", key).reply is None
        wire.close()

    def sessions(self) -> None:
        for signer in self.nodes:
            token = session(signer)
            assert not [node.name for node in self.nodes if not takes(node, token)], f"they refuse a token of {signer.name}"

    def command_lines(self) -> None:
        for program in self.programs:
            for node in self.nodes:
                for command in (["status"], ["table", "list"], ["region", "list"]):
                    program.json(*command, "--at", url(node))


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
