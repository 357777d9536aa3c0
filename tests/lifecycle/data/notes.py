"""Strings with a canary in both key and value, in a table that the steps narrow, widen and drop."""

import tables
from context import Run
from model import Record, Table

from .kind import Kind


class Notes(Kind):
    def create(self, run: Run) -> None:
        tables.create(run, "notes", Table(run.random.choice([None, None, tables.random_placement(run)])))
        run.model.private_tables.add("notes")

    def write(self, run: Run) -> None:
        text = run.new_canary("notes")
        key = f"notes:{text}"
        run.write(key, ("SET", key, text), Record(("GET", key), text, text))
