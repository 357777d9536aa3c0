"""Records PostgreSQL's outcomes of the scripts in cases/, which `cargo xtask test lc-pg` replays without a server.

Usage: target/python/bin/python tests/sql/record_cases.py

A recording's first line is the SHA-256 of its script. Each further line is a statement with its outcome, as JSON.
"""

import hashlib
import json
import sys
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))

from databases import Database, running_postgresql
from differences import is_ordered, outcome, statements
from harness.ports import port_block

CASES = Path(__file__).parent / "cases"


def recorded(database: Database, script: str) -> Iterator[dict]:
    with database.connect() as connection:
        for statement in statements(script):
            text = statement.text.rstrip()
            entry = {"sql": text, **({"data": statement.data} if statement.data else {})}
            if statement.is_refused:
                yield entry | {"refused": True}
            else:
                order = {"ordered": True} if is_ordered(text) else {}
                yield entry | order | {"outcome": outcome(connection, text, statement.data)[0]}


def as_line(entry: dict) -> str:
    return json.dumps(entry, ensure_ascii=False, separators=(",", ":"), default=lambda it: it.decode(errors="replace"))


def main() -> None:
    (CASES / "recorded").mkdir(exist_ok=True)
    with port_block() as port, running_postgresql(port) as server:
        for path in sorted(CASES.glob("*.sql")):
            with server.temporary("cases") as database:
                lines = [as_line(entry) for entry in recorded(database, path.read_text())]
            digest = hashlib.sha256(path.read_bytes()).hexdigest()
            (CASES / "recorded" / f"{path.stem}.jsonl").write_text("\n".join([f'"{digest}"', *lines, ""]))
            print(f"{path.name}: {len(lines)} statements")


if __name__ == "__main__":
    main()
