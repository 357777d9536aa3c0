"""JSON documents whose numbers, arrays and members change at random nodes."""

import copy
import json
from typing import Any

from context import Run
from model import TAGS, Command, Record

from .kind import Kind


class Document(Record):
    def problem(self, reply: Any) -> str | None:
        return super().problem(reply and json.loads(reply))


class Documents(Kind):
    def write(self, run: Run) -> None:
        for key in (f"json:{tag}" for tag in TAGS):
            if isinstance(record := run.model.records.get(key), Document):
                value = copy.deepcopy(record.value)
                name, *arguments = change(value, run.random.randrange(4), next(run.numbers))
            else:
                value = {"visits": 0, "events": [0], "profile": {"name": "Ann", "admin": False, "team": None}}
                name, arguments = "JSON.SET", ["$", json.dumps(value)]
            run.write(key, (name, key, *arguments), Document(("JSON.GET", key), value))


def change(value: dict[str, Any], choice: int, number: int) -> Command:
    """Changes a document, and returns the command that does the same, without its key."""
    if choice == 0:
        value["visits"] += number
        return ("JSON.NUMINCRBY", "$.visits", number)
    if choice == 1:
        value["events"].append({"id": number})
        return ("JSON.ARRAPPEND", "$.events", json.dumps({"id": number}))
    if choice == 2 and value["profile"]:
        return ("JSON.DEL", f"$.profile.{value['profile'].popitem()[0]}")
    value["profile"][f"n{number}"] = [number]
    return ("JSON.SET", f"$.profile.n{number}", f"[{number}]")
