"""Two nodes in each region: one of them is killed under load, again and again, and nothing that both had acknowledged is lost.

Clients go on at the neighbour, those of other regions notice nothing, and a node that comes back catches up. Ends by itself; kills only
what it started. Exit code 1 if a promise was broken; data directories are kept then."""

import argparse
import random
import shutil
import signal
import sys
import time
from pathlib import Path
from statistics import median, quantiles

TESTS = Path(__file__).parents[1]
# Shared with the preset tests: clients, free ports and child processes.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

from checks import Checks
from clients import Endpoints, Told
from load import COUNTER, Load, client
from polling import comes
from zoned_world import ZonedWorld


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    seed = options.seed if options.seed is not None else random.randrange(1 << 32)
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    print(f"seed {seed}, {options.kills} kills, data in {options.data}", flush=True)
    checks = Checks()
    with ZonedWorld(options.binary, options.data, REGIONS) as world:
        declare(checks, world)
        one_command(checks, world)
        alone(checks, world)
        under_load(checks, world, options.kills, random.Random(seed))
        whole(checks, world)
    return checks.finish(options.data)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="where the world is; what is there is removed")
    parser.add_argument("--kills", type=int, default=50, metavar="N", help="how many (50)")
    parser.add_argument("--seed", type=int, metavar="S", help="repeat the choices of a run")
    return parser.parse_args()


def declare(checks: Checks, world: ZonedWorld) -> None:
    """Zones reach the catalogue a moment after its beginning; from then on a table can ask for both, and for no third."""
    node, start = world.of(HOME)[0], time.monotonic()

    def refusal() -> Told:
        return node.cli("table", "create", "three", "--ack", "zones(3)")

    held = comes(lambda: refusal().error.count("2 zones (a, b)") == len(REGIONS))
    told = refusal()
    since = f"{time.monotonic() - start:.1f} s after the world was ready"
    checks.hold(
        held and told.code != 0, f"three zones are refused with those of each region, {since}: {told.error.splitlines()[0]}"
    )
    told = node.cli("table", "create", TABLE, "--ack", "zones(2)", "--ack-timeout-ms", str(ACK_TIMEOUT_MS))
    checks.hold(told.code == 0, f"a table that needs two is declared{told.error}")
    # A write of the bystander that needs a dead node must block, and one that is only slow must not time out.
    told = node.cli("table", "create", BYSTANDER_TABLE, "--ack", "zones(2)", "--ack-timeout-ms", "30000")
    held = comes(lambda: all(each.http("GET", f"/v1/tables/{BYSTANDER_TABLE}").status == 200 for each in world.nodes))
    checks.hold(held, f"every node knows the tables{told.error}")


def one_command(checks: Checks, world: ZonedWorld) -> None:
    """A write to a table that needs one copy asks for two: once it is answered, the neighbour has it."""
    node, neighbour = world.of(HOME)
    with node.client() as session:
        told = session.attempt("WITH", "ACK", "zones(2)", "SET", "plain", "both")
        there = neighbour.ask("WITH", "READ", "eventual", "GET", "plain")
        receipt = session.receipt()
    checks.hold(told.ok and there == "both", f"one command asks for both zones: {told}, and the neighbour has it")
    checks.hold((receipt["ack"], receipt["held-by"]) == ("zones(2)", 2), f"its receipt says so: {receipt}")


def alone(checks: Checks, world: ZonedWorld) -> None:
    """With its neighbour dead, a node keeps what was to be in both zones, and says that it is in one."""
    left, dead = world.of(HOME)
    # This is longer than the default timeout, so a lower bound shows that the table's own timeout applies.
    key, timeout_ms = "patient:alone", 3000
    comes(lambda: left.cli("table", "create", "patient", "--ack", "zones(2)", "--ack-timeout-ms", str(timeout_ms)).code == 0)
    world.kill(dead)
    told = left.attempt("SET", key, "kept")
    waited = told.took_ms >= timeout_ms
    checks.hold(told.refused_as("NOACK") and waited, f"a write without the other zone waits for the table's timeout: {told}")
    checks.hold(left.ask("GET", key) == "kept", "it stays written")
    world.start(dead)
    checks.hold(comes(lambda: dead.ask("GET", key) == "kept"), "and the neighbour has it once it is back")


def under_load(checks: Checks, world: ZonedWorld, kills: int, choice: random.Random) -> None:
    """One of two nodes dies and comes back while clients of both write."""
    checks.hold(world.hear_each_other(), "all nodes hear each other")
    load = Load(world.of(HOME), world.of(AWAY)[0], TABLE, BYSTANDER_TABLE)
    try:
        load.await_writes(100)
        quiet, stuck = len(load.bystander.took_ms), 0
        for _ in range(kills):
            node = choice.choice(world.of(HOME))
            time.sleep(choice.uniform(0.1, 0.8))
            world.kill(node)
            stuck += not load.await_writes(2)
            time.sleep(choice.uniform(0.1, 0.8))
            world.start(node)
        time.sleep(0.5)
    finally:
        load.end()
    told = ", ".join(f"{count} {answer}" for answer, count in sorted(load.answers().items()))
    checks.hold(set(load.answers()) <= {"OK", "NOACK"}, f"{kills} kills; writes were answered with {told}")
    moves = [move.took_s for move in load.moves()]
    longest = max(moves, default=0)
    checks.hold(bool(moves), f"clients went on at the neighbour {len(moves)} times, after {longest * 1000:.0f} ms at most")
    checks.hold(not stuck, f"all clients got replies while a node was dead, after {kills - stuck} of {kills} kills")
    undisturbed(checks, load, quiet)
    nothing_lost(checks, world, load)


def undisturbed(checks: Checks, load: Load, quiet: int) -> None:
    """A client of another region gets no error. Its latency is only reported."""
    took = load.bystander.took_ms
    before, meanwhile = (figures(part) for part in (took[:quiet], took[quiet:]))
    told = ", ".join(
        f"{name} {was:.1f} and {now:.1f} ms" for name, was, now in zip(("median", "p99"), before, meanwhile, strict=True)
    )
    held = not load.bystander.errors
    checks.hold(held, f"a client in {AWAY}, before the kills and meanwhile: {told}{''.join(load.bystander.errors[:1])}")


def figures(took_ms: list[float]) -> tuple[float, float]:
    return median(took_ms), quantiles(took_ms, n=100)[-1]


def nothing_lost(checks: Checks, world: ZonedWorld, load: Load) -> None:
    """Every node of every region has each write that stays, and the sum of all increments."""
    agreed, told = world.settled()
    checks.hold(agreed, f"all nodes hold the same: {told}")
    written, (least, most) = load.written(), load.counts()
    for node in world.nodes:
        lost = missing(node, written)
        checks.hold(not lost, f"{node.name} has all {len(written):,} keys{', but for ' + ' '.join(lost[:5]) if lost else ''}")
        total = int(node.ask("GET", f"{TABLE}:{COUNTER}"))
        checks.hold(
            least <= total <= most, f"{node.name} counted {total:,}; {least:,} were acknowledged, {most - least} have no answer"
        )


def missing(node: Endpoints, keys: list[str]) -> list[str]:
    reader, found = client(node.region.resp_port), []
    for at in range(0, len(keys), KEYS_AT_ONCE):
        some = keys[at : at + KEYS_AT_ONCE]
        found += [key for key, value in zip(some, reader.mget(some), strict=True) if value != key]
    reader.close()
    return found


def whole(checks: Checks, world: ZonedWorld) -> None:
    """The world is well by all that an operator looks at."""
    well = comes(lambda: not world.complaints())
    checks.hold(well, f"`lightcone status` of every node: well{''.join(world.complaints())}")
    errors = world.errors()
    checks.hold(not errors, f"no node logged an error{': ' + errors[0] if errors else ''}")


# Nodes are killed at home; the bystander is away.
HOME, AWAY = "eu-west", "us-east"
REGIONS = [HOME, AWAY, "ap-northeast"]
TABLE, BYSTANDER_TABLE = "orders", "visits"
ACK_TIMEOUT_MS = 400
KEYS_AT_ONCE = 500

if __name__ == "__main__":
    sys.exit(main())
