"""Random commands with random arguments, sent to a Redis and to a region of Lightcone that is not the home, which must answer alike.

Commands and their options are those of docs/reference/commands.md. What that page says is different may be; everything else is a fault, and is told
with the fewest lines that show it. Starts both servers, and ends them."""

import argparse
import random
import sys
import time
from collections import Counter
from pathlib import Path

TESTS = Path(__file__).parents[1]
sys.path[:0] = [str(TESTS), str(Path(__file__).parent)]

import grammar
from cases import cases
from checks import Checks
from drawing import Drawing
from facts import facts
from known import DIFFERENCES
from play import Difference, Stage, line_shown
from servers import Line, Servers

PAGE = TESTS.parent / "docs/reference/commands.md"
# Both servers are reset after this many lines, so that a difference has a short reproduction.
LINES = 150


def told_cases(stage: Stage, checks: Checks) -> None:
    """What chance would seldom find."""
    for title, lines in cases(Path(__file__).with_name("cases.txt")):
        for protocol in (2, 3):
            found = [one for one in stage.play(lines, protocol) if one.name is None]
            checks.hold(not found, f"RESP{protocol}: {title}{''.join(f'; {one.told()}' for one in found)}")


def drawn(stage: Stage, checks: Checks, seed: int, count: int) -> None:
    """So many random commands, and each kind of difference once."""
    commands = grammar.commands(PAGE)
    asked, seen, known, start = Counter[str](), set[tuple[str, str, str]](), Counter[str](), time.monotonic()
    part = 0
    while asked.total() < count:
        part += 1
        protocol = 2 + part % 2
        lines = Drawing(random.Random(f"{seed} {part}"), commands).lines(LINES)
        found = stage.play(lines, protocol)
        played = found[-1].lines if found and found[-1].parts_data else len(lines)
        asked.update(words[0].decode("latin1").upper() for _, words in lines[:played])
        known.update(one.name for one in found if one.name)
        for one in found:
            if one.name is None and one.sign not in seen:
                seen.add(one.sign)
                tell(stage, checks, one, lines[: one.lines], protocol)
    never = [command.name for command in Drawing(random.Random(0), commands).commands if not asked[command.name]]
    checks.hold(not never, f"every command was asked{': ' + ' '.join(never) if never else ''}")
    print(f"       met and documented: {', '.join(f'{name} {times}' for name, times in known.most_common())}", flush=True)
    took = time.monotonic() - start
    checks.hold(not seen, f"{asked.total()} commands in {took:.0f} s (seed {seed}), {len(seen)} kinds of undocumented differences")


def tell(stage: Stage, checks: Checks, found: Difference, lines: list[Line], protocol: int) -> None:
    shown, fewest = found, lines
    # Halves first, single lines at the end; a sequence that ends in another difference is no use.
    size, tries = len(lines) // 2, 0
    while size and tries < TRIES_MAX:
        at = 0
        while at < len(fewest) and tries < TRIES_MAX:
            fewer = fewest[:at] + fewest[at + size :]
            again = next((one for one in stage.play(fewer, protocol) if one.sign == found.sign), None) if fewer else None
            tries += 1
            if again:
                shown, fewest = again, fewer[: again.lines]
            else:
                at += size
        size //= 2
    checks.hold(False, f"RESP{protocol}: {shown.told()}")
    for line in fewest:
        print(f"           {line_shown(line)}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--data", type=Path, required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--commands", type=int, default=10_000)
    parser.add_argument("--keys", nargs="+", default=["consistent"], help="values of `lightcone dev --keys`, one cluster for each")
    arguments = parser.parse_args()
    checks = Checks()
    named, looked_for = set(grammar.differences(PAGE)), set(DIFFERENCES)
    checks.hold(named == looked_for, f"docs/reference/commands.md names the differences that are looked for {sorted(named ^ looked_for) or ''}")
    for keys in arguments.keys:
        print(f"{keys} keys", flush=True)
        with Servers(arguments.binary, arguments.data, keys) as servers:
            stage = Stage(servers)
            facts(servers, checks)
            told_cases(stage, checks)
            drawn(stage, checks, arguments.seed, arguments.commands)
    print(checks.total())
    return checks.failed > 0


TRIES_MAX = 120

if __name__ == "__main__":
    sys.exit(main())
