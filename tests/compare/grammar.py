"""The commands of docs/reference/commands.md with their arguments, as something that can be drawn from."""

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path


@dataclass(frozen=True)
class Part:
    """A word that stands there as it is, in capitals, or one that stands for a value."""

    word: str

    @property
    def is_literal(self) -> bool:
        return self.word == self.word.upper()


@dataclass(frozen=True)
class Optional:
    """One of several sequences, or nothing."""

    choices: "list[list[Part | Optional | Repeated]]"
    # In angle brackets: one of them must be there.
    is_required: bool = False

    @property
    def is_option(self) -> bool:
        """Whether it begins with its name, so that it may change places with its neighbours."""
        first = self.choices[0][0]
        return isinstance(first, Part) and first.is_literal


@dataclass(frozen=True)
class Repeated:
    """Once or more often."""

    parts: list[Part]


Sequence = list[Part | Optional | Repeated]


@dataclass(frozen=True)
class Command:
    """A row of the page."""

    name: str
    # The heading under which it stands.
    group: str
    choices: list[Sequence]

    def draw(self, dice: random.Random) -> list[Part]:
        """Arguments in a right order, not yet filled with values."""
        return list(expanded(dice.choice(self.choices), dice))


def expanded(sequence: Sequence, dice: random.Random) -> Iterator[Part]:
    for part in shuffled(sequence, dice):
        match part:
            case Part():
                yield Part(dice.choice(part.word.split("/")))
            case Repeated():
                for _ in range(dice.choice([1, 1, 2, 3])):
                    yield from part.parts
            case Optional() if part.is_required or dice.random() < OPTION_CHANCE:
                yield from expanded(dice.choice(part.choices), dice)


def shuffled(sequence: Sequence, dice: random.Random) -> Sequence:
    """Options that stand side by side may come in any order."""
    sequence = list(sequence)
    places = [at for at, part in enumerate(sequence) if isinstance(part, Optional) and part.is_option]
    for one, other in pairwise(places):
        if other == one + 1 and dice.random() < 0.3:
            sequence[one], sequence[other] = sequence[other], sequence[one]
    return sequence


def parsed(tokens: list[str]) -> list[Sequence]:
    """The alternatives up to a closing bracket, which is taken from the tokens too."""
    choices: list[Sequence] = [[]]
    while tokens and (token := tokens.pop(0)) not in ("]", ">"):
        if token in ("[", "<"):
            choices[-1].append(Optional(parsed(tokens), token == "<"))
        elif token == "|":
            choices.append([])
        elif token == "...":
            repeat_last(choices[-1])
        else:
            choices[-1].append(Part(token))
    return [choice for choice in choices if not choice or choice[0] not in OWN_OPTIONS]


def repeat_last(sequence: Sequence) -> None:
    """Three dots repeat the values before them, back to a word that stands for itself."""
    repeated: list[Part] = []
    while sequence and isinstance(sequence[-1], Part) and not sequence[-1].is_literal:
        repeated.insert(0, sequence.pop())
    sequence.append(Repeated(repeated))


def commands(page: Path) -> list[Command]:
    """Every command that the page offers."""
    found, group = [], ""
    for line in page.read_text().splitlines():
        if line.startswith("## "):
            group = line[3:]
        elif (row := COMMAND_ROW.match(line)) and group != "Unsupported commands":
            # Without blanks around it a bar parts words, not whole sequences.
            syntax = (row["syntax"] or "").replace(" \\| ", " | ").replace("\\|", "/").replace("[", " [ ").replace("]", " ] ")
            syntax = re.sub(r"<([A-Z].*?)>", r" < \1 > ", syntax)
            found.append(Command(row["name"], group, parsed(syntax.split())))
    return found


def differences(page: Path) -> list[str]:
    """The names of what the page says is not as in Redis."""
    section = page.read_text().partition("\n## Differences")[2].partition("\n## ")[0]
    return [row["name"] for line in section.splitlines() if (row := DIFFERENCE_ROW.match(line)) and row["name"] != "difference"]


COMMAND_ROW = re.compile(r"\| `(?P<name>[A-Z]+)` \|(?: `(?P<syntax>.*?)` )?\|")
DIFFERENCE_ROW = re.compile(r"\| (?P<name>[a-zA-Z][^|]*?) \|")
OPTION_CHANCE = 0.35
# Redis 7 has nothing to compare them with.
OWN_OPTIONS = [Part("IFEQ"), Part("IFNE"), Part("IFDOT"), Part("IFCONTEXT"), Part("IMPORT")]
