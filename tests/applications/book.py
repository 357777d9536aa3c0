"""The file in which an application's programs note what happens, one line of JSON each time.

Operations have numbers. Even ones begin in the first of the clients' regions, and odd ones in the second. Every program notes:

    ready    it is connected
    began    an operation began
    done     an operation had its effect
    error    the library raised or logged an error
    claim    the program checked something itself
    ended    the program has made its last claim

The other notes belong to one kind of application, and `promises.py` reads them."""

import json
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from typing import Any

REGIONS = (0, 1)


@dataclass(frozen=True)
class Note:
    """One line. `at` is Unix time, which all programs take from the clock of one machine."""

    what: str
    number: int
    at: float
    details: dict[str, Any]


class Book:
    """The notes about `count` operations, as far as they have been read."""

    def __init__(self, path: Path, count: int) -> None:
        self.path, self.count = path, count
        self.notes: dict[str, list[Note]] = defaultdict(list)
        self.read_bytes = 0
        path.touch()

    def __getitem__(self, what: str) -> list[Note]:
        return self.notes[what]

    def read_on(self) -> None:
        with self.path.open("rb") as file:
            file.seek(self.read_bytes)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self.read_bytes += len(line)
                note = Note(**json.loads(line))
                self.notes[note.what].append(note)

    def first(self, what: str) -> dict[int, float]:
        """When this was first noted of each operation."""
        return {note.number: note.at for note in reversed(self[what])}

    def waits_s(self) -> list[float]:
        """How long each finished operation took."""
        began = self.first("began")
        return [at - began[number] for number, at in self.first("done").items()]

    def within(self, start: float, end: float) -> list[int]:
        """For each region, how many of its operations both began and were done in this time."""
        began = self.first("began")
        return by_region([number for number, at in self.first("done").items() if start <= began[number] and at <= end])

    def under_way(self, start: float, end: float) -> list[int]:
        """For each region, how many of its operations were under way at some moment of this time. A lost one counts only when it began."""
        done = self.first("done")
        return by_region([number for number, at in self.first("began").items() if at <= end and start <= done.get(number, at)])


def origin(number: int) -> int:
    return number % len(REGIONS)


def by_region(numbers: list[int]) -> list[int]:
    return [sum(origin(number) == region for number in numbers) for region in REGIONS]
