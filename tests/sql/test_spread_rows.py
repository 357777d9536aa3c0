"""Scripts have PostgreSQL's outcomes when their tables are spread over regions."""

import random
import re
from collections.abc import Iterable, Iterator
from itertools import cycle, islice
from pathlib import Path

import pytest
from databases import Database
from differences import Statement, difference, statements
from generator import Generator
from sessions import AP, EU, US

CASES = Path(__file__).parent / "cases"
LABELS = f"'{US}', '{EU}', '{AP}'"
BY_ROW = "REGIONAL BY ROW"
MIXED = [BY_ROW, "GLOBAL", BY_ROW, f'REGIONAL IN "{AP}"', "REGIONAL"]
NEXT_REGION = f"(ARRAY[{LABELS}])[1 + nextval('turn') % 3]::crdb_internal_region"


def spread(reference: Database, database: Database, script: Iterable[Statement], localities: Iterator[str]) -> str:
    """Gives each new table the next locality, and each new row the next region. Returns the differences."""
    found = []
    with reference.connect(options="-c jit=off") as one, database.connect() as other:
        other.execute("CREATE SEQUENCE turn")
        for statement in script:
            if text := difference(one, other, statement):
                found.append(f"line {statement.line}: {text}")
            if other.info.transaction_status.name != "IDLE":
                continue
            for name in re.findall(r"(?i)\bcreate table (\w+)", statement.text):
                if other.execute("SELECT to_regclass(%s)", [name]).fetchone()[0]:
                    other.execute(f"ALTER TABLE {name} SET LOCALITY {(locality := next(localities))}")
                    if locality == BY_ROW:
                        other.execute(f"ALTER TABLE {name} ALTER crdb_region SET DEFAULT {NEXT_REGION}")
    return "\n".join(found)


@pytest.mark.parametrize("seed", range(4))
def test_a_generated_script_has_the_same_outcomes(reference, regional, seed):
    script = (Statement(*numbered) for numbered in enumerate(Generator(seed).script(300), 1))
    found = spread(reference, regional[[EU, US][seed % 2]], script, islice(cycle(MIXED), seed, None))
    assert not found, found


@pytest.mark.parametrize("localities", [[BY_ROW], MIXED], ids=["by_row", "mixed"])
@pytest.mark.parametrize("case", ["constraints", "foreign_keys", "query_changes"])
def test_constraints_and_changes_have_the_same_outcomes(reference, regional, case, localities):
    # Shifting all keys succeeds only in ascending order, which a condition on the key gets from its index.
    script = (CASES / f"{case}.sql").read_text().replace("set id = id - 1;", "set id = id - 1 where id >= 0;")
    found = spread(reference, regional[US], statements(script), cycle(localities))
    assert not found, found


def region_statements(seed: int, count: int) -> Iterator[str]:
    """Joins with conditions on regions, and changes that move parents and children."""
    pick = random.Random(seed).choice

    def region() -> str:
        return f"'{pick([US, EU, AP])}'"

    def key() -> int:
        return pick(range(12))

    def condition(tables: str) -> str:
        forms = [f"r = {region()}", f"r <> {region()}", f"r IN ({region()}, {region()})", "r IS NULL", "r IS NOT NULL"]
        forms += [f"id = {key()}", f"id IN ({key()}, {key()})", f"r = (SELECT r FROM a WHERE id = {key()})", "id > 2"]
        return f"{pick(tables)}.{pick(forms)}"

    def join(table: str, earlier: str) -> str:
        on = f"{table}.r = {pick(earlier)}.r AND {condition(earlier + table)}"
        return f"{pick(['', 'LEFT', 'LEFT', 'RIGHT', 'FULL'])} JOIN {table} ON {on}"

    for _ in range(count):
        table = pick("abc")
        conflict = pick(["", "ON CONFLICT DO NOTHING", "ON CONFLICT (id) DO UPDATE SET r = excluded.r"])
        insert = f"INSERT INTO {table} VALUES ({key()}, {key()}, {region()}) {conflict}"
        update = f"UPDATE {table} SET {pick([f'r = {region()}', f'id = {key()}'])} WHERE {condition(table)}"
        yield pick([insert] * 6 + [update] * 2 + [f"DELETE FROM {table} WHERE id = {key()}"]) + " RETURNING *"
        yield f"SELECT * FROM a {join('b', 'a')} {join('c', 'ab')} WHERE {condition('abc')}"
        yield f"SELECT * FROM {table} WHERE {condition(table)} ORDER BY id {pick(['ASC', 'DESC'])} LIMIT 4"


def compare_regions(reference: Database, database: Database, seed: int, count: int) -> None:
    constraints = {
        "a": "UNIQUE (r, id)",
        "b": "FOREIGN KEY (n) REFERENCES a ON DELETE CASCADE ON UPDATE SET NULL",
        "c": "FOREIGN KEY (r, n) REFERENCES a (r, id) ON UPDATE CASCADE",
    }
    with reference.connect(options="-c jit=off") as one, database.connect() as other:
        one.execute(f"CREATE TYPE crdb_internal_region AS ENUM ({LABELS})")
        for name, constraint in constraints.items():
            table = f"CREATE TABLE {name} (id int PRIMARY KEY, n int, r crdb_internal_region NOT NULL, {constraint})"
            one.execute(table)
            other.execute(f"{table} LOCALITY REGIONAL BY ROW AS r")
        for line, text in enumerate(region_statements(seed, count), 1):
            assert not (found := difference(one, other, Statement(line, text))), found


def test_pruned_joins_and_moved_rows_have_the_same_outcomes(reference, regional):
    compare_regions(reference, regional[EU], seed=0, count=200)
