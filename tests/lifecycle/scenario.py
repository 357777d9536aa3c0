"""One seed: a cluster of a random shape, and then random steps, each followed by writes and checks."""

import random
import shutil
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path

import growth
import invariants
import single_server
import tables
import workload
from context import Run
from data import KINDS
from deployment import Deployment
from harness.ports import port_block
from model import ANCHOR, Table
from shell import Shell
from steps import STEPS

# The regions of the nodes that a seed starts with.
SHAPES = (
    (ANCHOR, ANCHOR),
    (ANCHOR, "us-east"),
    (ANCHOR, "eu-central", ANCHOR),
    (ANCHOR, "eu-central", "us-east"),
    (ANCHOR, "eu-central", "us-east"),
    (ANCHOR, "eu-central", "us-east", "us-east"),
)
ENCRYPTED_SHARE = 0.25
# Every seed whose number leaves this remainder after a division by four chooses active-active keys.
ACTIVE_ACTIVE_SEEDS = 2


@dataclass
class Options:
    seed: int
    program: Path
    directory: Path
    # A number of random steps, or the names of the steps.
    steps: int | Sequence[str]
    timeout_s: float
    # The release that the cluster starts with.
    previous: Path | None = None


@dataclass
class Outcome:
    seed: int
    steps: list[str] = field(default_factory=list)
    seconds: float = 0
    failure: str | None = None
    commands: list[str] = field(default_factory=list)


def run_seed(options: Options) -> Outcome:
    """Keeps the seed's directory if it fails."""
    shutil.rmtree(options.directory, ignore_errors=True)
    options.directory.mkdir(parents=True)
    shell, outcome, began = Shell(options.directory, options.timeout_s), Outcome(options.seed), time.monotonic()
    dice = random.Random(options.seed)
    with port_block() as base_port:
        run = Run(Deployment(shell, options.program, base_port, is_encrypted=dice.random() < ENCRYPTED_SHARE))
        try:
            run.reseed(f"{options.seed} start")
            # A single server starts without encryption, and the previous release cannot run one.
            if options.seed % 2 and not run.cluster.is_encrypted and not options.previous:
                single_server.write_and_kill(run)
            start(run, dice.choice(SHAPES), options.previous, options.seed % 4 == ACTIVE_ACTIVE_SEEDS)
            for name in plan(run, dice, options.steps):
                outcome.steps.append(name)
                shell.note(f"# step {len(outcome.steps)}, after {time.monotonic() - began:.0f} s: {name}")
                run.reseed(f"{options.seed} step {len(outcome.steps)}")
                take(run, name)
            invariants.no_alarm_lasts(run, grace_s=0)
        except Exception as error:  # noqa: BLE001 - any error fails this seed only
            outcome.failure = str(error) if isinstance(error, AssertionError) else traceback.format_exc()
            outcome.commands = list(shell.transcript)
        finally:
            run.cluster.destroy(run.cluster.created)
    outcome.seconds = round(time.monotonic() - began, 1)
    if not outcome.failure:
        shutil.rmtree(options.directory)
    return outcome


def start(run: Run, regions: Sequence[str], previous: Path | None, is_active_active: bool) -> None:
    """The previous release has active-active keys by default, and its SQL writes stop while the cluster grows."""
    first = run.cluster.found(regions[0], program=previous)
    run.is_from_previous_release = bool(previous)
    first.start(healthy=True)
    if is_active_active:
        first.cli("table", "alter", "default", "--writers", "any")
    run.model.tables["default"].follows = not (previous or is_active_active)
    with nullcontext() if previous else growth.uninterrupted_writes(run, first):
        for region in regions[1:]:
            run.cluster.join(region).start(healthy=True)
        invariants.durability_follows(run)
    invariants.nodes_converge(run)
    if run.model.tables["default"].follows:
        # Remote regions and isolated nodes write this table. In the other seeds, its keys are in the table `default`.
        tables.create(run, "logbook", Table(), "--writers", "any")
    for kind in KINDS:
        kind.create(run)
    write_and_check(run)
    STEPS["back_up"].action(run)


def plan(run: Run, dice: random.Random, steps: int | Sequence[str]) -> Iterator[str]:
    """Each choice depends only on the seed and the earlier steps. A seed ends with a healthy cluster, of three regions
    unless its steps were named."""
    if isinstance(steps, int):
        for _ in range(steps):
            possible = [name for name in sorted(STEPS) if STEPS[name].is_possible(run)]
            yield dice.choices(possible, [STEPS[name].weight for name in possible])[0]
    else:
        for name in steps:
            assert STEPS[name].is_possible(run), f"the step {name} is not possible here"
            yield name
    if not run.cluster.is_healthy:
        yield "heal"
    if isinstance(steps, int):
        yield from growth.last_steps(run)


def take(run: Run, name: str) -> None:
    step = STEPS[name]
    with workload.background_load(run) if step.under_load else nullcontext():
        step.action(run)
    write_and_check(run)


def write_and_check(run: Run) -> None:
    # The next writes go to random nodes, and must follow the earlier ones.
    invariants.nodes_converge(run)
    invariants.records_match(run)
    workload.write_round(run)
    for check in invariants.CHECKS:
        check(run)
