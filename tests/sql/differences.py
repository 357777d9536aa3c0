"""Runs SQL scripts on PostgreSQL and on Lightcone, and lists the statements with different outcomes.

Usage: differences.py POSTGRESQL_PORT LIGHTCONE_PORT FILE...

A statement ends with `;` at the end of a line, except in a body whose `$$` ends the first line.
The data of `COPY … FROM STDIN` follows it, up to a line `\\.`.
After a line `-- refused`, only Lightcone runs the next statement, and must refuse it with 0A000.
"""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
from databases import Database, unique_name
from psycopg.pq import DiagnosticField, ExecStatus

FIRST_USER_OID = 16_384
# In Lightcone. PostgreSQL numbers the types of extensions like those of users.
FIRST_EXTENSION_OID = 15_000


@dataclass
class Statement:
    line: int
    text: str
    data: str = ""
    is_refused: bool = False


def statements(script: str) -> Iterator[Statement]:
    lines, current = enumerate(script.split("\n"), 1), Statement(0, "")
    for number, line in lines:
        if not current.text and (not line.strip() or line.startswith("--")):
            current.is_refused |= line.strip() == "-- refused"
            continue
        current.line, current.text = current.line or number, current.text + line + "\n"
        is_in_body = current.text.split("\n")[0].endswith("$$") and current.text.count("$$") == 1
        if line.rstrip().endswith(";") and not is_in_body:
            if re.match(r"(?is)copy\b.*\bfrom stdin", current.text):
                while (row := next(lines)[1]) != "\\.":
                    current.data += row + "\n"
            yield current
            current = Statement(0, "")
    assert not current.text, f"the statement at line {current.line} has no end"


def is_ordered(text: str) -> bool:
    """Whether the outermost query has ORDER BY."""
    text, count = re.sub(r"'[^']*'", "", text), 1
    while count:
        text, count = re.subn(r"\([^()]*\)", "", text)
    return bool(re.search(r"(?i)\border\s+by\b", text))


def outcome(connection: psycopg.Connection, text: str, data: str = "") -> tuple[dict, str]:
    """What must be equal on both servers, and an error's message."""
    wire, rows = connection.pgconn, []
    result = wire.exec_(text.encode())
    if result.status in (ExecStatus.COPY_IN, ExecStatus.COPY_OUT):
        if result.status == ExecStatus.COPY_IN:
            wire.put_copy_data(data.encode())
            wire.put_copy_end()
        else:
            while (chunk := wire.get_copy_data(0))[0] > 0:
                rows.append(bytes(chunk[1]))
        result = list(iter(wire.get_result, None))[-1]
    if result.status == ExecStatus.FATAL_ERROR:
        fields = ("SQLSTATE", "STATEMENT_POSITION", "CONSTRAINT_NAME")
        error = [(result.error_field(DiagnosticField[name]) or b"").decode() for name in fields]
        return {"error": error}, result.error_message.decode().split("\n")[0]
    columns = range(result.nfields)
    rows += [[result.get_value(row, column) for column in columns] for row in range(result.ntuples)]
    return {
        "tag": result.command_status,
        "names": [result.fname(column) for column in columns],
        "types": [oid if oid < FIRST_EXTENSION_OID else FIRST_USER_OID for oid in map(result.ftype, columns)],
        "rows": rows if is_ordered(text) else sorted(rows, key=repr),
    }, ""


def difference(reference: psycopg.Connection, lightcone: psycopg.Connection, statement: Statement) -> str | None:
    text = statement.text.rstrip()
    found, message = outcome(lightcone, text, statement.data)
    if statement.is_refused:
        return None if found.get("error", [""])[0] == "0A000" else f"{text}\n  not refused: {found} {message}"
    expected, expected_message = outcome(reference, text, statement.data)
    if found == expected:
        return None

    def shown(one: dict, other: dict) -> str:
        return str({name: value for name, value in one.items() if other.get(name) != value})[:1000]

    return f"{text}\n  PostgreSQL: {shown(expected, found)} {expected_message}\n  Lightcone:  {shown(found, expected)} {message}"


def differences(reference: Database, lightcone: Database, path: Path) -> Iterator[str]:
    with reference.connect() as one, lightcone.connect() as other:
        for statement in statements(path.read_text()):
            if found := difference(one, other, statement):
                yield f"{path.name}:{statement.line}: {found}"
            if other.closed:
                return


def main() -> int:
    reference, lightcone, count = Database(int(sys.argv[1])), Database(int(sys.argv[2])), 0
    for path in sys.argv[3:]:
        name = unique_name()
        with reference.temporary(name) as one, lightcone.temporary(name) as other:
            for found in differences(one, other, Path(path)):
                print(found)
                count += 1
    print(f"{count} differences")
    return int(count > 0)


if __name__ == "__main__":
    sys.exit(main())
