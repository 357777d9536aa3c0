"""The tables, transactions and consistency conditions of TPC-C (revision 5.11), as scripts for pgbench.

Terminals have no keying or think time, so results are not comparable with audited ones.
"""

import re
from dataclasses import dataclass
from pathlib import Path

from databases import Database

SYLLABLES = "('{BAR,OUGHT,ABLE,PRI,PRES,ESE,ANTI,CALLY,ATION,EING}'::text[])"
ADDRESS = "street_1 varchar(20), street_2 varchar(20), city varchar(20), state char(2), zip char(9)"
DISTRICTS = range(1, 11)
LINES = range(1, 16)
# All of these begin with the warehouse `w`.
TABLES = {
    "warehouse": f"name varchar(10), {ADDRESS}, tax numeric(4, 4), ytd numeric(12, 2), PRIMARY KEY (w)",
    "district": f"d int, name varchar(10), {ADDRESS}, tax numeric(4, 4), ytd numeric(12, 2), next_o int, PRIMARY KEY (w, d)",
    "customer": f"""d int, c int, first varchar(16), middle char(2), last varchar(16), {ADDRESS}, phone char(16), since timestamp,
        credit char(2), credit_limit numeric(12, 2), discount numeric(4, 4), balance numeric(12, 2), ytd_payment numeric(12, 2),
        payments int, deliveries int, data varchar(500), PRIMARY KEY (w, d, c)""",
    "history": "d int, c_w int, c_d int, c int, at timestamp, amount numeric(6, 2), data varchar(24)",
    "orders": "d int, o int, c int, entered timestamp, carrier int, lines int, all_local int, PRIMARY KEY (w, d, o)",
    "new_order": "d int, o int, PRIMARY KEY (w, d, o)",
    "order_line": """d int, o int, number int, i int, supply_w int, delivered timestamp, quantity int, amount numeric(6, 2),
        dist_info char(24), PRIMARY KEY (w, d, o, number)""",
    "stock": f"""i int, quantity int, {", ".join(f"dist_{d} char(24)" for d in DISTRICTS)}, ytd int, orders int, remote int,
        data varchar(50), PRIMARY KEY (w, i)""",
}
# Each query finds the violations of one condition of clause 3.3.2.
CONDITIONS = {
    1: "SELECT w FROM warehouse x WHERE ytd <> (SELECT sum(ytd) FROM district WHERE w = x.w)",
    2: """SELECT w, d FROM district x WHERE next_o - 1 <> (SELECT max(o) FROM orders WHERE (w, d) = (x.w, x.d))
        OR next_o - 1 <> (SELECT max(o) FROM new_order WHERE (w, d) = (x.w, x.d))""",
    3: "SELECT w, d FROM new_order GROUP BY w, d HAVING max(o) - min(o) + 1 <> count(*)",
    4: "SELECT w, d, sum(lines) FROM orders GROUP BY w, d EXCEPT SELECT w, d, count(*) FROM order_line GROUP BY w, d",
    5: "SELECT w, d, o FROM orders FULL JOIN new_order n USING (w, d, o) WHERE (carrier IS NULL) = (n.o IS NULL)",
    6: "SELECT w, d, o, lines FROM orders EXCEPT SELECT w, d, o, count(*) FROM order_line GROUP BY w, d, o",
    7: "SELECT w, d, o FROM orders JOIN order_line USING (w, d, o) WHERE (carrier IS NULL) <> (delivered IS NULL)",
    8: "SELECT w, ytd FROM warehouse EXCEPT SELECT w, sum(amount) FROM history GROUP BY w",
    9: "SELECT w, d, ytd FROM district EXCEPT SELECT w, d, sum(amount) FROM history GROUP BY w, d",
    10: "SELECT w, d, c, ytd_payment FROM customer EXCEPT SELECT c_w, c_d, c, sum(amount) FROM history GROUP BY 1, 2, 3",
    12: """SELECT w, d, c, balance + ytd_payment FROM customer EXCEPT SELECT w, d, c, coalesce(sum(amount) FILTER (WHERE delivered IS NOT NULL), 0)
        FROM orders JOIN order_line USING (w, d, o) GROUP BY w, d, c""",
}


def between(low: int, high: int) -> str:
    return f"({low} + floor(random() * {high - low + 1})::int)"


def text(shortest: int, longest: int) -> str:
    return f"left(repeat(md5(random()::text), {longest // 32 + 1}), {between(shortest, longest)})"


def last_name(number: str) -> str:
    return " || ".join(f"{SYLLABLES}[1 + {number} / {place} % 10]" for place in (100, 10, 1))


def uneven(mask: int, low: int, high: int) -> str:
    """The specification's NURand, for pgbench."""
    return f"((random(0, {mask}) | random({low}, {high})) + {mask // 3}) % {high - low + 1} + {low}"


@dataclass(frozen=True)
class Company:
    warehouses: int
    # With regions, warehouse `w` is in region `w` modulo their number.
    regions: tuple[str, ...] = ()
    # Tests use fewer than the specification.
    items: int = 100_000
    customers: int = 3000

    def create(self, database: Database) -> None:
        choices = "".join(f"WHEN {at} THEN '{name}'::crdb_internal_region " for at, name in enumerate(self.regions))
        region = f", region crdb_internal_region NOT NULL GENERATED ALWAYS AS (CASE w % {len(self.regions)} {choices}END) STORED"
        ending, everywhere = (f"{region}) LOCALITY REGIONAL BY ROW AS region", " LOCALITY GLOBAL") if self.regions else (")", "")
        with database.connect() as connection:
            connection.execute(f"CREATE TABLE item (i int PRIMARY KEY, image int, name varchar(24), price numeric(5, 2), data varchar(50)){everywhere}")
            connection.execute(f"INSERT INTO item SELECT i, i, {text(14, 24)}, 1 + random() * 99, {text(26, 50)} FROM generate_series(1, {self.items}) i")
            for table, rows in self.rows().items():
                connection.execute(f"CREATE TABLE {table} (w int NOT NULL, {TABLES[table]}{ending}; INSERT INTO {table} SELECT {rows}")
            for statement in ("CREATE INDEX ON customer (w, d, last, first)", "CREATE INDEX ON orders (w, d, c, o)", "VACUUM ANALYZE"):
                connection.execute(statement)

    def rows(self) -> dict[str, str]:
        """The initial population of clause 4.3.3."""
        address, delivered = f"{text(10, 20)}, {text(10, 20)}, {text(10, 20)}, 'XY', '123411111'", f"o <= {self.customers * 7 // 10}"
        name = last_name(f"(CASE WHEN c <= 1000 THEN c - 1 ELSE ({between(0, 255)} | {between(0, 999)}) % 1000 END)")
        return {
            "warehouse": f"w, {text(6, 10)}, {address}, random() / 5, {100 * self.customers} FROM generate_series(1, {self.warehouses}) w",
            "district": f"w, d, name, {address}, random() / 5, ytd / 10, {self.customers + 1} FROM warehouse, generate_series(1, 10) d",
            "customer": f"""w, d, c, {text(8, 16)}, 'OE', {name}, {address}, {text(16, 16)}, now(), CASE WHEN random() < 0.1 THEN 'BC' ELSE 'GC' END,
                50000, random() / 2, -10, 10, 1, 0, {text(300, 500)} FROM district, generate_series(1, {self.customers}) c ORDER BY 1, 2, 3""",
            "history": f"w, d, w, d, c, now(), 10, {text(12, 24)} FROM customer",
            "orders": f"""w, d, o, c, now(), CASE WHEN {delivered} THEN {between(1, 10)} END, {between(5, 15)}, 1
                FROM (SELECT w, d, c, row_number() OVER (PARTITION BY w, d ORDER BY random()) AS o FROM customer) shuffled""",
            "new_order": "w, d, o FROM orders WHERE carrier IS NULL",
            "order_line": f"""w, d, o, number, {between(1, self.items)}, w, CASE WHEN {delivered} THEN entered END, 5,
                CASE WHEN {delivered} THEN 0 ELSE random() * 9999 END, {text(24, 24)} FROM orders, generate_series(1, lines) number""",
            "stock": f"""w, i, {between(10, 100)}, {", ".join([text(24, 24)] * 10)}, 0, 0, 0, {text(26, 50)}
                FROM generate_series(1, {self.warehouses}) w, generate_series(1, {self.items}) i ORDER BY 1, 2""",
        }

    def elsewhere(self, percent: int) -> str:
        """The home warehouse, or in this share of the cases another one."""
        return f"CASE WHEN random(1, 100) <= {percent} THEN 1 + (:w + random(0, {max(self.warehouses - 2, 0)})) % {self.warehouses} ELSE :w END"

    def customer(self) -> str:
        """Sets `c` for the district `c_d` of the warehouse `c_w`."""
        return rf"""
            \if random(1, 100) <= 60
                \set name {uneven(255, 0, min(self.customers, 1000) - 1)}
                SELECT (array_agg(c ORDER BY first))[(count(*) + 1) / 2] AS c FROM customer WHERE w = :c_w AND d = :c_d AND last = {last_name(":name")} \gset
            \else
                \set c {uneven(1023, 1, self.customers)}
            \endif"""

    def new_order(self) -> str:
        draws = "".join(rf"""
            \set i{n} CASE WHEN {n} > :lines OR {n} = :lines AND :fails THEN {self.items + 1} ELSE {uneven(8191, 1, self.items)} END
            \set w{n} CASE WHEN {n} > :lines THEN :w ELSE {self.elsewhere(1)} END""" for n in LINES)
        # Items are locked in ascending order, which avoids deadlocks.
        sorting = "".join(rf"""
            \set least least(:i{a}, :i{b})
            \set i{b} greatest(:i{a}, :i{b})
            \set i{a} :least""" for a in LINES for b in LINES if a < b)
        lines = "".join(rf"""
            \if {n} <= :lines AND :i{n} <= {self.items}
                \set quantity random(1, 10)
                SELECT price, name, data FROM item WHERE i = :i{n} \gset
                UPDATE stock SET quantity = quantity - :quantity + CASE WHEN quantity >= :quantity + 10 THEN 0 ELSE 91 END, ytd = ytd + :quantity,
                    orders = orders + 1, remote = remote + (w <> :w)::int WHERE w = :w{n} AND i = :i{n}
                    RETURNING CASE :d::int {" ".join(f"WHEN {d} THEN dist_{d}" for d in DISTRICTS)} END AS info, data \gset
                INSERT INTO order_line VALUES (:w, :d, :o, {n}, :i{n}, :w{n}, NULL, :quantity, :quantity::int * :price::numeric, :info);
            \endif""" for n in LINES)
        return rf"""
            \set c {uneven(1023, 1, self.customers)}
            \set lines random(5, 15)
            \set fails random(1, 100) = 1 {draws} {sorting}
            \set all_local CASE WHEN {" AND ".join(f":w{n} = :w" for n in LINES)} THEN 1 ELSE 0 END
            BEGIN;
            UPDATE district SET next_o = next_o + 1 WHERE w = :w AND d = :d RETURNING next_o - 1 AS o, tax \gset
            SELECT tax, discount, last, credit FROM warehouse JOIN customer USING (w) WHERE w = :w AND d = :d AND c = :c;
            INSERT INTO orders VALUES (:w, :d, :o, :c, now(), NULL, :lines, :all_local);
            INSERT INTO new_order VALUES (:w, :d, :o); {lines}
            \if :fails
                SELECT price, name, data FROM item WHERE i = {self.items + 1};
                ROLLBACK;
            \else
                COMMIT;
            \endif"""

    def payment(self) -> str:
        return rf"""
            \set c_w {self.elsewhere(15)}
            \set c_d CASE WHEN :c_w = :w THEN :d ELSE random(1, 10) END
            \set cents random(100, 500000)
            BEGIN;
            UPDATE warehouse SET ytd = ytd + :cents / 100.0 WHERE w = :w RETURNING name AS w_name, street_1, street_2, city, state, zip \gset
            UPDATE district SET ytd = ytd + :cents / 100.0 WHERE w = :w AND d = :d RETURNING name, street_1, street_2, city, state, zip \gset {self.customer()}
            UPDATE customer SET balance = balance - :cents / 100.0, ytd_payment = ytd_payment + :cents / 100.0, payments = payments + 1,
                data = CASE credit WHEN 'BC' THEN left(concat_ws(' ', c, d, w, :d::int, :w::int, :cents::int, data), 500) ELSE data END
                WHERE w = :c_w AND d = :c_d AND c = :c RETURNING first, middle, last, street_1, street_2, city, state, zip, phone, since, credit, balance;
            INSERT INTO history VALUES (:w, :d, :c_w, :c_d, :c, now(), :cents / 100.0, :w_name || '    ' || :name);
            COMMIT;"""

    def order_status(self) -> str:
        return rf"""
            \set c_w :w
            \set c_d :d
            BEGIN; {self.customer()}
            SELECT first, middle, last, balance FROM customer WHERE w = :w AND d = :d AND c = :c;
            SELECT o, entered, carrier FROM orders WHERE w = :w AND d = :d AND c = :c ORDER BY o DESC LIMIT 1 \gset
            SELECT i, supply_w, quantity, amount, delivered FROM order_line WHERE w = :w AND d = :d AND o = :o;
            COMMIT;"""

    def delivery(self) -> str:
        districts = "".join(rf"""
            WITH oldest AS (DELETE FROM new_order WHERE w = :w AND d = {d} AND o = (SELECT min(o) FROM new_order WHERE w = :w AND d = {d}) RETURNING o)
                SELECT coalesce(max(o), 0) AS o FROM oldest \gset
            \if :o > 0
                UPDATE orders SET carrier = :carrier WHERE w = :w AND d = {d} AND o = :o RETURNING c \gset
                WITH lines AS (UPDATE order_line SET delivered = now() WHERE w = :w AND d = {d} AND o = :o RETURNING amount)
                    SELECT sum(amount) AS amount FROM lines \gset
                UPDATE customer SET balance = balance + :amount, deliveries = deliveries + 1 WHERE w = :w AND d = {d} AND c = :c;
            \endif""" for d in DISTRICTS)
        return f"\n\\set carrier random(1, 10)\nBEGIN; {districts}\nCOMMIT;"

    def stock_level(self) -> str:
        return r"""
            \set threshold random(10, 20)
            SELECT next_o FROM district WHERE w = :w AND d = :d \gset
            SELECT count(DISTINCT s.i) FROM order_line l JOIN stock s ON s.w = :w AND s.i = l.i
                WHERE l.w = :w AND d = :d AND o >= :next_o - 20 AND o < :next_o AND s.quantity < :threshold;"""

    def run(self, database: Database, folder: Path, seconds: int, clients: int, region: int = 0) -> float:
        """Runs the terminals of one region's warehouses. Returns their new orders per minute."""
        step, options = len(self.regions) or 1, []
        terminal = f"\\set w {region or step} + {step} * (:client_id % {self.warehouses // step})\n\\set d random(1, 10)"
        for script, weight in {self.new_order: 45, self.payment: 43, self.order_status: 4, self.delivery: 4, self.stock_level: 4}.items():
            (file := folder / f"{script.__name__}_{region}.sql").write_text(f"{terminal}{script()}\n")
            options.append(f"--file={file}@{weight}")
        output = database.run("pgbench", *options, "--no-vacuum", "--protocol=prepared", "--max-tries=20", f"--client={clients}", f"--time={seconds}")
        assert "failed transactions: 0 " in output, output
        return 60 * float(re.search(r"new_order.*\n.*\n.*tps = ([\d.]+)", output)[1])


def violations(database: Database) -> dict[int, list]:
    with database.connect() as connection:
        return {number: rows for number, query in CONDITIONS.items() if (rows := connection.execute(f"{query} LIMIT 3").fetchall())}
