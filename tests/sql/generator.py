"""Generates a schema, its data, and queries and changes from a seed.

The outcome of a statement does not depend on its plan: limits follow a total order, no expression can fail for some
rows only, equal numbers print alike, and a change can violate at most one constraint. Some statements have one
deliberate mistake, so that errors are compared too.

From seed 1000 on, tables are also partitioned, and have arrays, ranges, bit strings and inverted indexes.

Usage: generator.py SEED COUNT prints a script for differences.py.
"""

import random
import re
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass

# The values come from small sets, so that joins match and groups have several rows.
LITERALS = {
    "int": ["0", "1", "2", "3", "4", "5", "7", "12", "(-1)"],
    "numeric": ["0.00", "1.00", "1.50", "2.00", "7.25", "(-3.10)"],
    "text": ["''", "'a'", "'A'", "'ab'", "'abc'", "'b'", "'b_'", "'é'"],
    "date": ["date '2024-01-31'", "date '2024-02-01'", "date '2024-02-29'", "date '1999-12-31'"],
    "bool": ["true", "false"],
    "_int4": [f"'{{{it}}}'::int[]" for it in ("", "1", "2", "1,2", "2,1,3", "1,NULL")],
    "int4range": [f"'{it}'::int4range" for it in ("empty", "[1,3)", "[2,5)", "[3,4)", "(,2)", "[4,)")],
    "varbit": [f"B'{it}'::varbit" for it in ("", "0", "1", "01", "101")],
}
COLUMN_TYPES = {"int": ["smallint", "int", "bigint"], "numeric": ["numeric(20,2)"], "text": ["text", "varchar"]}
KINDS = ["int", "int", "int", "text", "text", "numeric", "date", "bool"]
FIRST_WIDE_SEED = 1000
WIDE_KINDS = [*KINDS, "_int4", "_int4", "int4range", "int4range", "varbit"]
# For each kind, the indexes on a column, and the conditions that they can serve.
SEARCHES = {
    "_int4": (["gin ({})"], ["{} @> <_int4>", "{} <@ <_int4>", "{} && <_int4>"]),
    "int4range": (["gist ({})"], ["{} && <int4range>", "{} @> <int>::int", "{} <@ <int4range>", "{} -|- <int4range>"]),
    "text": (
        ["gin (to_tsvector('simple', {}))", "gin ({} gin_trgm_ops)"],
        ["to_tsvector('simple', {}) @@ 'ab:* | b'", "to_tsvector('simple', {}) @@ '!a'", "{} LIKE '%abc%'", "{} ILIKE 'a%'"],
    ),
}
BOUNDS = {
    "RANGE": ["FOR VALUES FROM (MINVALUE) TO (3)", "FOR VALUES FROM (3) TO (4)", "FOR VALUES FROM (7) TO (12)", "DEFAULT"],
    "LIST": ["FOR VALUES IN (0, 1, 7)", "FOR VALUES IN (2, NULL)", "FOR VALUES IN (4, 5, 12)", "DEFAULT"],
    "HASH": [f"FOR VALUES WITH (MODULUS {modulus}, REMAINDER {rest})" for modulus, rest in ((2, 0), (4, 1), (4, 3))],
}
COMPARISONS = ["=", "=", "<>", "<>", "<", "<=", ">", ">="]
DIRECTIONS = ["", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"]

# In a template, <kind> is an expression of that kind, and <T> one of the result's kind or, in a predicate, of any one.
ANY_KIND = ["coalesce(<T>, <T>)", "nullif(<T>, <T>)", "greatest(<T>, <T>)", "least(<T>, <T>)"]
ANY_KIND += ["CASE WHEN <bool> THEN <T> ELSE <T> END", "CASE <int> WHEN <int> THEN <T> END", "(ARRAY[<T>, <T>])[<int>]"]
TEMPLATES = {
    "int": ["<int> + <int>", "<int> - <int>", "<int> % 3", "<int> / 2", "abs(<int>)", "length(<text>)", "<bool>::int"],
    "numeric": ["<numeric> + <int>", "<numeric> - <numeric>", "round(<numeric> / 3, 2)", "<int>::numeric(20,2)"],
    "text": ["<text> || <text>", "lower(<text>)", "left(<text>, 1)", "<int>::text", "concat(<bool>, <numeric>)"],
    "date": ["<date> + <int>::int % 40", "date_trunc('month', <date>)::date"],
    "bool": ["<bool> AND <bool>", "<bool> OR <bool>", "NOT <bool>", "<bool> IS NOT TRUE", "<int> < <numeric>"],
    "_int4": ["<_int4> || <_int4>", "array_remove(<_int4>, <int>::int)"],
    "int4range": ["<int4range> * <int4range>", "range_merge(<int4range>, <int4range>)", "int4range(NULL, <int>::int)"],
    "varbit": ["<varbit> || <varbit>", "(<int>::int::bit(3))::varbit"],
}
PREDICATES = ["<T> IS NULL", "<T> IS NOT NULL", "<T> IS DISTINCT FROM <T>", "<T> BETWEEN <T> AND <T>", "<T> <> <T>"]
PREDICATES += ["<T> IN (<T>, <T>)", "<T> NOT IN (<T>, <T>)", "(<T>, <int>) > (<T>, <int>)", "<text> LIKE 'a%'"]
AGGREGATES = {
    "int": ["count(*)", "count(<text>)", "sum(<int>::int % 9)", "min(<int>)", "max(<int>)"],
    "numeric": ["sum(<numeric>)", "max(<numeric>)"],
    "text": ["min(<text>)", "max(<text>)"],
    "date": ["min(<date>)", "max(<date>)"],
    "bool": ["bool_and(<bool>)", "bool_or(<bool>)"],
    "_int4": ["min(<_int4>)", "max(<_int4>)"],
    "int4range": ["count(<int4range>)"],
    "varbit": ["count(<varbit>)"],
}
EDGES = ["UNBOUNDED PRECEDING", "2 PRECEDING", "1 PRECEDING", "CURRENT ROW", "1 FOLLOWING", "UNBOUNDED FOLLOWING"]
MISTAKES = ["missing", "missing.id", "missing(1)", "(1 + true)", "'x'::int", "(SELECT 1, 2)", "coalesce(1, true)", "rank()"]


@dataclass(frozen=True)
class Column:
    text: str
    kind: str


Scope = list[Column]


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.pick = self.random.choice
        self.is_wide = seed >= FIRST_WIDE_SEED
        self.all_kinds = WIDE_KINDS if self.is_wide else KINDS
        self.tables: dict[str, Scope] = {}
        # Tables, views and the CTEs in scope.
        self.relations: dict[str, Scope] = {}
        self.indexes: list[tuple[str, list[str]]] = []
        self.names = 0
        # The relations that the statement may still read. It limits the size of products.
        self.budget = 0
        self.wants_mistake = False

    def script(self, count: int) -> Iterator[str]:
        yield from ["CREATE EXTENSION pg_trgm"] * self.is_wide
        for _ in range(4):
            yield from self.table()
        for _ in range(2):
            self.budget, name, kinds = 2, self.name("v"), self.kinds()
            yield f"CREATE VIEW {name} AS {self.query(kinds, [], limit=12)}"
            self.relations[name] = outputs(kinds)
        for _ in range(count):
            self.budget, self.wants_mistake = self.pick([1, 2, 3, 4, 5]), self.chance(0.03)
            yield self.pick([self.change, self.index_order] + [lambda: self.query(self.kinds(), [])] * 5)()
        yield from (f"TABLE {table}" for table in self.tables)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def maybe(self, probability: float, make: Callable[[], str]) -> str:
        return make() if self.chance(probability) else ""

    def several(self, most: int, make: Callable[[], str]) -> str:
        return ", ".join(make() for _ in range(self.random.randint(1, most)))

    def name(self, prefix: str) -> str:
        self.names += 1
        return f"{prefix}{self.names}"

    def kinds(self) -> list[str]:
        return ["int", *self.random.choices(self.all_kinds, k=self.random.randint(0, 3))]

    def table(self) -> Iterator[str]:
        name, columns = self.name("t"), outputs(["int", "text", *self.random.choices(self.all_kinds, k=2)])
        self.tables[name] = self.relations[name] = [Column("id", "int"), *columns]
        definitions = [
            f"{it.text} {self.pick(COLUMN_TYPES.get(it.kind, [it.kind]))} DEFAULT {self.literal(it.kind)}" for it in columns
        ]
        definitions.insert(0, f"id {self.pick(COLUMN_TYPES['int'])} PRIMARY KEY")
        if self.is_wide:
            yield from self.partitioned(name, definitions, columns)
        else:
            yield f"CREATE TABLE {name} ({', '.join(definitions)})"
        yield f"INSERT INTO {name} VALUES {self.rows(name, self.pick([4, 12, 14, 16]))}"
        for _ in range(self.random.randint(1, 4)):
            keys = self.random.choices(["id", "c0", "c0", "c1", "c1", "c2", "c3", "lower(c1)"], k=self.pick([1, 2, 2, 3]))
            self.indexes.append((name, keys))
            predicate = self.pick(["", "", "", " WHERE c0 IS NOT NULL", " WHERE c0 > 1", " WHERE c0 IN (1, 2)"])
            yield f"CREATE INDEX ON {name} ({', '.join(key + self.pick(DIRECTIONS) for key in keys)}){predicate}"

    def partitioned(self, name: str, definitions: list[str], columns: Scope) -> Iterator[str]:
        strategy = self.pick(list(BOUNDS))
        yield f"CREATE TABLE {name} ({', '.join(definitions)}) PARTITION BY {strategy} (id)"
        for number, bound in enumerate(BOUNDS[strategy]):
            own = self.random.sample(definitions, len(definitions)) if self.chance(0.3) else definitions
            yield f"CREATE TABLE {name}_{number} ({', '.join(own)})"
            yield f"ALTER TABLE {name} ATTACH PARTITION {name}_{number} {bound}"
        for column in (it for it in columns if it.kind in SEARCHES):
            yield f"CREATE INDEX ON {name} USING {self.pick(SEARCHES[column.kind][0]).format(column.text)}"

    def rows(self, table: str, count: int) -> str:
        def cells() -> str:
            return ", ".join("DEFAULT" if self.chance(0.1) else self.literal(it.kind) for it in self.tables[table][1:])

        return ", ".join(f"({key}, {cells()})" for key in self.random.sample(range(16), count))

    def literal(self, kind: str) -> str:
        return f"NULL::{kind}" if self.chance(0.1) else self.pick(LITERALS[kind]) + "::text" * (kind == "text")

    def fill(self, template: str, kind: str, scope: Scope, depth: int) -> str:
        return re.sub(r"<(\w+)>", lambda hole: self.expr(hole[1].replace("T", kind), scope, depth), template)

    def expr(self, kind: str, scope: Scope, depth: int = 2) -> str:
        if self.wants_mistake and self.chance(0.2):
            self.wants_mistake = False
            return self.pick(MISTAKES)
        if depth > 0 and kind == "bool" and self.chance(0.6):
            return f"({self.predicate(scope, depth - 1)})"
        if depth > 0 and self.budget > 0 and self.chance(0.1):
            return f"({self.query([kind], scope, limit=1)})"
        if depth > 0 and self.chance(0.35):
            # An array of arrays would need equal lengths.
            general = ANY_KIND[:-1] if kind == "_int4" else ANY_KIND
            return f"({self.fill(self.pick(TEMPLATES[kind] * 2 + general), kind, scope, depth - 1)})"
        columns = [it.text for it in scope if it.kind == kind]
        return self.pick(columns) if columns and self.chance(0.85) else self.literal(kind)

    def predicate(self, scope: Scope, depth: int = 1) -> str:
        column, comparison = self.pick(scope or [Column("1", "int")]), self.pick(COMPARISONS)
        kind, negation = column.kind, self.pick(["", "", "NOT "])
        forms = [
            lambda: self.key_range(scope),
            lambda: f"{column.text} {comparison} {self.literal(kind)}",
            lambda: f"{self.expr(kind, scope, depth)} {comparison} {column.text}",
            lambda: f"{column.text} {negation}IN ({self.several(6, lambda: self.literal(kind))})",
            lambda: self.fill(self.pick(PREDICATES), kind, scope, depth),
            lambda: self.fill(self.pick(PREDICATES), kind, scope, 0),
            lambda: f"({self.predicate(scope, 0)} OR {self.predicate(scope, 0)})",
        ]
        if self.is_wide and kind in SEARCHES:
            forms += [lambda: self.fill(self.pick(SEARCHES[kind][1]).format(column.text), kind, self.pick([scope, []]), 0)] * 4
        subqueries = [
            lambda: f"{negation}EXISTS ({self.query([kind], scope)})",
            lambda: f"{column.text} {negation}IN ({self.query([kind], self.pick([scope, []]))})",
            lambda: f"{column.text} {comparison} {self.pick(['ANY', 'ALL'])} ({self.query([kind], scope)})",
            lambda: f"({column.text}, {self.expr('int', scope, 0)}) {negation}IN ({self.query([kind, 'int'], [])})",
        ]
        return self.pick(subqueries if depth > 0 and self.budget > 0 and self.chance(0.5) else forms)()

    def key_range(self, scope: Scope) -> str:
        """Conditions on neighbouring columns, which an index with several keys can answer."""
        start, terms = self.random.randrange(len(scope) or 1), []
        for column in scope[start : start + 2]:
            listed = ", ".join(self.literal(column.kind) for _ in range(6))
            tests = [f"IN ({listed})"] * 3 + ["IS NULL", f"{self.pick(COMPARISONS)} {self.literal(column.kind)}"]
            terms.append(f"{column.text} {self.pick(tests)}")
        return " AND ".join(terms) or "true"

    def index_order(self) -> str:
        """A query in the order of an index, or in a similar one."""
        table, keys = self.pick(self.indexes)
        order = ", ".join(key + self.pick(DIRECTIONS[1:3] * 3 + DIRECTIONS) for key in keys)
        condition = self.pick([self.key_range, self.predicate])(qualified(table, self.tables[table][:3]))
        return f"SELECT {', '.join(keys)} FROM {table} WHERE {condition} ORDER BY {order} LIMIT 6"

    def equality(self, left: Scope, right: Scope) -> str:
        # PostgreSQL cannot hash bit strings, which a full join with a further condition needs.
        pairs = [f"{a.text} = {b.text}" for a in left for b in right if a.kind == b.kind != "varbit"]
        return self.pick(pairs or ["true"])

    def where(self, own: Scope, outer: Scope) -> str:
        terms = [self.predicate(own * 3 + outer) for _ in range(self.pick([0, 0, 0, 1, 1, 1, 2]))]
        terms += [self.equality(own, outer)] if outer and self.chance(0.7) else []
        return " WHERE " + " AND ".join(terms) if terms else ""

    def source(self, outer: Scope, lateral: Scope) -> tuple[str, Scope]:
        """An item of FROM. It may read the columns of enclosing queries and of earlier items."""
        if self.budget > 1 and self.chance(0.55):
            return self.join(outer)
        alias, kinds = self.name("r"), self.kinds()
        if self.budget > 0 and self.chance(0.3):
            text, columns = f"LATERAL ({self.query(kinds, outer + self.pick([lateral, []]))}) {alias}", outputs(kinds)
        elif self.chance(0.05):
            text = f"generate_series(0, {self.expr('int', lateral, 0)} % 4) WITH ORDINALITY {alias} (c0, c1)"
            columns = outputs(["int", "int"])
        else:
            self.budget -= 1
            name, columns = self.pick(list(self.relations.items()))
            text = f"{name} {alias}"
        return text, qualified(alias, columns)

    def join(self, outer: Scope) -> tuple[str, Scope]:
        kind = self.pick(["INNER", "INNER", "LEFT", "LEFT", "RIGHT", "FULL"])
        self.budget -= 1
        left, left_columns = self.source(outer, [])
        self.budget += 1
        right, right_columns = self.source(outer, left_columns if kind in ("INNER", "LEFT") else [])
        scope = left_columns + right_columns
        # PostgreSQL needs an equality for a full join.
        on = self.equality(left_columns, right_columns) if kind == "FULL" or self.chance(0.9) else self.predicate(scope)
        on += self.maybe(0.3, lambda: f" AND {self.predicate(scope + outer)}")
        return f"({left} {kind} JOIN {right} ON {on})", scope

    def query(self, kinds: list[str], outer: Scope, limit: int | None = None) -> str:
        """A query with the columns c0, c1 and so on."""
        name, text = self.name("w"), ""
        if self.budget > 1 and self.chance(0.15):
            text = self.cte(name, outer)
        if self.budget > 1 and self.chance(0.15):
            operator = self.pick(["UNION", "UNION", "INTERSECT", "EXCEPT"]) + self.pick(["", " ALL"])
            text += f"({self.query(kinds, outer)}) {operator} ({self.query(kinds, outer)})"
        else:
            text += self.select(kinds, outer)
        self.relations.pop(name, None)
        if limit or self.chance(0.3):
            order = self.random.sample(range(1, len(kinds) + 1), len(kinds))
            text += " ORDER BY " + ", ".join(f"{position}{self.pick(DIRECTIONS)}" for position in order)
            text += f" LIMIT {limit}" if limit else self.pick(["", " LIMIT 3", " LIMIT 5 OFFSET 1"])
        return text

    def cte(self, name: str, outer: Scope) -> str:
        kinds = self.kinds()
        if self.chance(0.3):
            kinds, table = ["int"], self.pick(list(self.tables))
            step = f"SELECT t.c0 FROM {name} w JOIN {table} t ON {self.pick(['t.id', 't.c0 - 1'])} = w.c0"
            text = f"WITH RECURSIVE {name} (c0) AS (SELECT {self.expr('int', outer, 0)}::bigint UNION {step}) "
        else:
            text = f"WITH {name} AS {self.pick(['', 'MATERIALIZED '])}({self.query(kinds, outer, self.pick([None, 12]))}) "
        self.relations[name] = outputs(kinds)
        return text

    def select(self, kinds: list[str], outer: Scope) -> str:
        source, scope = self.source(outer, [])
        clauses, calls = self.where(scope, outer), []
        if self.chance(0.25):
            keys = self.random.sample(scope, min(len(scope), self.pick([0, 1, 1, 2])))
            calls = [self.aggregate(kind, scope) for kind in kinds]
            grouping = self.pick(["{}", "{}", "{}", "ROLLUP ({})", "CUBE ({})"]).format(", ".join(it.text for it in keys))
            clauses += f" GROUP BY {grouping}" if keys else ""
            clauses += self.maybe(0.3, lambda: f" HAVING {self.predicate(keys + calls, 0)}")
            scope = keys
        elif self.chance(0.15):
            calls = [self.window(kind, scope) for kind in kinds]
        items = [
            calls[position].text if calls and self.chance(0.6) else self.expr(kind, scope * 3 + outer)
            for position, kind in enumerate(kinds)
        ]
        listed = ", ".join(f"{item} AS c{position}" for position, item in enumerate(items))
        return f"SELECT {'DISTINCT ' * self.chance(0.12)}{listed} FROM {source}{clauses}"

    def aggregate(self, kind: str, scope: Scope, window: str = "") -> Column:
        distinct = {"int": ["count(DISTINCT <int>)"], "text": ["string_agg(DISTINCT <text>, ',')"]}
        call = self.fill(self.pick(AGGREGATES[kind] + ([] if window else distinct.get(kind, []))), kind, scope, 0)
        call += self.maybe(0.2, lambda: f" FILTER (WHERE {self.predicate(scope, 0)})")
        call += f" OVER ({window})" * bool(window)
        return Column({"int4range": "int4range(0, ({})::int)", "varbit": "({})::bit(3)::varbit"}.get(kind, "{}").format(call), kind)

    def window(self, kind: str, scope: Scope) -> Column:
        """Peers get the same result, so their order does not matter."""
        window = self.maybe(0.6, lambda: f"PARTITION BY {self.pick(scope).text} ")
        window += f"ORDER BY {self.pick([it.text for it in scope if it.kind == 'int'])}{self.pick(DIRECTIONS)}"
        if kind == "int" and self.chance(0.3):
            return Column(f"{self.pick(['rank', 'dense_rank'])}() OVER ({window})", kind)
        start, end = sorted(self.random.sample(range(len(EDGES)), 2))
        frame = f" {self.pick(['RANGE', 'GROUPS'])} BETWEEN {EDGES[start]} AND {EDGES[end]}"
        frame += self.pick(["", "", " EXCLUDE GROUP", " EXCLUDE TIES", " EXCLUDE CURRENT ROW"])
        return self.aggregate(kind, scope, window + self.pick(["", frame]))

    def assignments(self, table: str, scope: Scope) -> str:
        """Stored values stay small, so that no later expression overflows."""
        small = {"int": "{} % 13", "text": "left({}, 3)", "numeric": "{} % 10", "_int4": "({})[1:3]", "varbit": "({})::varbit(3)"}
        columns = self.random.sample(self.tables[table][1:], self.pick([1, 2]))
        return ", ".join(f"{it.text} = {small.get(it.kind, '{}').format(self.expr(it.kind, scope))}" for it in columns)

    def change(self) -> str:
        table, verb = self.pick(list(self.tables)), self.pick(["INSERT"] * 4 + ["UPDATE", "UPDATE", "DELETE"])
        scope = qualified(table, self.tables[table])
        if verb == "INSERT":
            return f"{self.insert(table, scope)} RETURNING *"
        # New values do not read the joined rows, of which several can match.
        text = f"UPDATE {table} SET {self.assignments(table, scope)}" if verb == "UPDATE" else f"DELETE FROM {table}"
        joined: Scope = []
        if self.chance(0.4):
            source, joined = self.source([], [])
            text += f" {'FROM' if verb == 'UPDATE' else 'USING'} {source}"
        return f"{text} WHERE {self.equality(scope, joined)} AND {self.predicate(scope + joined)} RETURNING {table}.*"

    def insert(self, table: str, scope: Scope) -> str:
        if self.chance(0.2):
            rows = f"SELECT DISTINCT ON (1) abs(c0) % 16, c1 % 13 FROM ({self.query(['int', 'int'], [])}) q"
            rows += " WHERE c0 IS NOT NULL ORDER BY 1, 2"
        else:
            rows = f"VALUES {self.rows(table, self.random.randint(1, 9))}"
        both = scope + qualified("excluded", self.tables[table])
        update = f" ON CONFLICT (id) DO UPDATE SET {self.assignments(table, both)}{self.where(both, [])}"
        return f"INSERT INTO {table} {rows}{self.pick(['', ' ON CONFLICT DO NOTHING', update, update])}"


def outputs(kinds: list[str]) -> Scope:
    return [Column(f"c{position}", kind) for position, kind in enumerate(kinds)]


def qualified(alias: str, columns: Scope) -> Scope:
    return [Column(f"{alias}.{it.text}", it.kind) for it in columns]


if __name__ == "__main__":
    for statement in Generator(int(sys.argv[1])).script(int(sys.argv[2])):
        print(f"{statement};")
