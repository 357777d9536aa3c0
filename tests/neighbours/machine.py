"""A cluster as operators make it: nodes that were invited and joined, each with a directory, a certificate and a process of its own.

All are on this machine; nodes of other regions seem to be far away."""

import re
import shutil
from pathlib import Path
from types import TracebackType
from typing import Self

from clients import Endpoints, Told
from polling import comes
from spare import Program, is_free
from world import Region, World


class Machine(Endpoints):
    """One node, with its directory and its process."""

    @property
    def home(self) -> Path:
        return self.world.data / f"node-{self.number}"

    @property
    def number(self) -> int:
        """The cluster counts its nodes in the order in which they join."""
        return self.region.resp_port % PORTS_EACH

    @property
    def takes_writes(self) -> bool:
        return self.http("GET", "/health").status == 200

    def received_from(self, other: "Machine") -> int:
        """Bytes that came over the link to another node since this one started."""
        return next(peer["wire_received_bytes"] for peer in self.region.status()["peers"] if peer["node_id"] == other.number)

    def lose_disk(self) -> None:
        shutil.rmtree(self.home / "data")


class Cluster:
    """Its machines, by their numbers. All processes end with the `with` block."""

    def __init__(self, binary: str, home: Path) -> None:
        self.base = spare_base()
        self.world = World(binary, home, 0, [])
        self.machines: dict[int, Machine] = {}
        self.running: dict[int, Program] = {}
        self.starts = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        for program in self.running.values():
            program.process.terminate()
        for program in self.running.values():
            program.__exit__(kind, error, trace)

    def begin(self, region: str) -> Told:
        """`lightcone cluster init`."""
        machine, words = self.planned(region)
        return machine.run("cluster", "init", "--cluster", "shop", "--region", region, *words)

    def join(self, region: str, zone: str) -> Told:
        """Invites a region, or one more machine of it, at the first node, and lets the machine join."""
        first, told = self.machines[1], []

        def is_invited() -> bool:
            told.append(first.cli("region", "invite", region))
            return told[-1].code == 0

        # The control plane may be electing a leader.
        if not comes(is_invited, TIMEOUT_S):
            return told[-1]
        machine, words = self.planned(region)
        return machine.run("join", "--to", url(first), "--token", told[-1].json["token"], "--zone", zone, *words)

    def planned(self, region: str) -> tuple[Machine, list[str]]:
        """The next machine, and the words that say where it is."""
        number = len(self.machines) + 1
        link, resp, http = (self.base + endpoint * PORTS_EACH + number for endpoint in range(3))
        machine = self.machines[number] = Machine(self.world, Region(region, resp, http))
        endpoints = ["--resp", f"127.0.0.1:{resp}", "--http", f"127.0.0.1:{http}"]
        return machine, ["--data", str(machine.home), "--link-address", f"127.0.0.1:{link}", *endpoints]

    def start(self, number: int) -> Machine:
        """Does not wait until it is ready."""
        machine = self.machines[number]
        self.set_far_apart(machine)
        self.starts += 1
        log = self.world.data / f"{self.starts:02}-node-{number}.log"
        command = [self.world.lightcone, "server", "--config", str(machine.home / "node.toml")]
        self.running[number] = Program(log, *command).__enter__()
        return machine

    def kill(self, *numbers: int) -> None:
        """SIGKILL, for all of them at once."""
        killed = [self.running.pop(number).process for number in numbers]
        for process in killed:
            process.kill()
        for process in killed:
            process.wait()

    def set_far_apart(self, machine: Machine) -> None:
        """Its way to the nodes of other regions takes long, as far as its configuration names them."""
        path = machine.home / "node.toml"
        text = path.read_text()
        if text.startswith(ALLOWED):
            return
        others = [other for other in self.machines.values() if other.name != machine.name]
        named = [other.number for other in others if f"[[peers]]\nnode_id = {other.number}\n" in text]
        far = [f"\n[[emulation]]\npeer = {number}\none_way_ms = {ONE_WAY_MS}\n" for number in named]
        path.write_text(ALLOWED + text + "".join(far))

    def voters(self) -> set[int]:
        """The nodes that vote on the catalogue, as the node that leads has logged it last."""
        found = [VOTERS.search(COLOUR.sub("", line)) for log in self.logs() for line in log.read_text().splitlines()]
        last = max((told.groups() for told in found if told), default=("", ""))
        return {int(number) for number in last[1].split(",") if number}

    def errors(self) -> list[str]:
        lines = [(log.stem, COLOUR.sub("", line)) for log in self.logs() for line in log.read_text().splitlines()]
        return [f"{log}: {line}" for log, line in lines if WRONG.search(line) and not line.endswith(STOPPED)]

    def logs(self) -> list[Path]:
        return sorted(self.world.data.glob("*.log"))


def url(machine: Machine) -> str:
    return f"http://127.0.0.1:{machine.region.http_port}"


def spare_base() -> int:
    """The first of the ports of a cluster; those of killed nodes lie idle, so every one is looked at before it begins."""
    for base in BASES:
        if all(is_free(base + port) for port in range(3 * PORTS_EACH)):
            return base
    raise RuntimeError("no spare ports")


# Nothing here is about speed: whatever is waited for usually comes within seconds.
TIMEOUT_S = 90
# Three listeners, each with a port for every node. `cargo xtask` looks for ports from 17,100 on and does not get here.
PORTS_EACH = 10
BASES = range(22_000, 22_300, 3 * PORTS_EACH)
ALLOWED = "emulation_allowed = true\n"
ONE_WAY_MS = 100
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
VOTERS = re.compile(r"^(\S+) .*the control plane's voters have changed.*\{([\d, ]*)\}")
WRONG = re.compile(r" ERROR |panicked at")
# openraft logs this as an error when the group is reinitialized, or a node receives a request while it stops.
STOPPED = "RaftInner<_>::recv_msg: error: raft stopped"
