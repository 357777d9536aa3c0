"""Generates a shop with skewed data, its indexes in a random order, and the queries that an ORM would send."""

import random
from collections.abc import Iterator

ORDERS = 10_000
USERS = 1000
START = "timestamptz '2024-03-01 00:00Z'"
TABLES = """
CREATE TABLE users (id bigint PRIMARY KEY, email varchar(80) NOT NULL, country text NOT NULL, active bool NOT NULL);
CREATE TABLE orders (id bigint PRIMARY KEY, shop int NOT NULL, user_id bigint NOT NULL, status text NOT NULL,
    total numeric(10, 2) NOT NULL, created timestamptz NOT NULL, shipped date, coupon int);
CREATE TABLE items (id bigint PRIMARY KEY, order_id bigint NOT NULL, product int NOT NULL, quantity int NOT NULL);
CREATE TABLE archive (id bigint PRIMARY KEY, created timestamptz NOT NULL)
"""
INDEXES = [
    *(f"orders ({keys})" for keys in ("shop", "status", "user_id", "total", "created", "shipped", "coupon")),
    "users (email)", "users (country)", "items (order_id)", "items (product)", "archive (created)",
]
PAGES = ["id", "id DESC", "created DESC, id DESC", "total DESC, id", "shipped, id", "id, total"]


class Shop:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def skewed(self, count: int) -> int:
        """The first of the numbers is a third of all results."""
        return 1 + int(count * self.random.random() ** 5)

    def rows(self) -> dict[str, list[tuple]]:
        draw = self.random
        users = [(n, f"user{n}@example.org", f"C{self.skewed(60)}", draw.random() < 0.97) for n in range(1, USERS + 1)]
        orders = [
            (n, self.skewed(200), draw.randint(1, USERS), draw.choices(["done", "open", "held"], [980, 18, 2])[0],
             draw.randrange(100_000) / 100, f"2024-03-{1 + n // 1440:02} {n // 60 % 24}:{n % 60}Z",
             f"{2020 + n // 3000}-{1 + n // 250 % 12}-{1 + n // 10 % 25}", n if draw.random() < 0.002 else None)
            for n in range(1, ORDERS + 1)
        ]
        items = [(n, 1 + n // 2 % ORDERS, self.skewed(2000), 1 + n % 3) for n in range(2 * ORDERS)]
        archive = [(-n, f"2024-02-{1 + n // 1440:02} {n // 60 % 24}:{n % 60}Z") for n in range(1, ORDERS // 2)]
        return {"users": users, "orders": orders, "items": items, "archive": archive}

    def indexes(self) -> list[str]:
        return [f"CREATE INDEX ON {it}" for it in self.random.sample(INDEXES, len(INDEXES))]

    def condition(self) -> str:
        """On `orders o`. Some are true for nearly all rows."""
        draw, minute = self.random, self.random.randrange(ORDERS)
        return draw.choice([
            f"o.shop = {self.skewed(200)}",
            f"o.status = '{draw.choice(['done', 'done', 'open', 'held'])}'",
            f"o.user_id = {draw.randint(1, USERS)}",
            f"o.user_id IN ({draw.randint(1, USERS)}, {draw.randint(1, USERS)})",
            f"o.user_id = {draw.randint(1, USERS)}.0",
            f"o.total > {draw.choice([1, 990, 999])}",
            f"o.created BETWEEN {START} + '{minute} min' AND {START} + '{minute + draw.choice([5, 60])} min'",
            f"o.shipped < timestamp '2020-01-{draw.randint(2, 20)} 12:00'",
            f"o.coupon IS {draw.choice(['', 'NOT '])}NULL",
            f"(o.user_id = {draw.randint(1, USERS)} OR o.coupon = {minute})",
        ])

    def queries(self, count: int) -> Iterator[str]:
        draw = self.random
        for _ in range(count):
            where = " AND ".join(self.condition() for _ in range(draw.randint(1, 3)))
            page, user, limit = draw.choice(PAGES), draw.randint(1, USERS), draw.choice([1, 20, 50])
            joined, exists = "FROM users u JOIN orders o ON o.user_id = u.id", draw.choice(["EXISTS", "NOT EXISTS"])
            yield draw.choice([
                f"SELECT count(*), sum(total) FROM orders o WHERE {where}",
                f"SELECT * FROM orders o WHERE {where} ORDER BY {page} LIMIT {limit}",
                f"SELECT * FROM orders o ORDER BY {page} LIMIT {limit} OFFSET {2 * limit}",
                f"SELECT max(id) FROM orders o WHERE {self.condition()}",
                f"SELECT o.id {joined} WHERE u.email = 'user{user}@example.org' AND {where} ORDER BY 1",
                f"SELECT count(*) {joined} WHERE u.country = 'C{self.skewed(60)}' AND {where}",
                f"SELECT u.id, o.id {joined} WHERE u.active ORDER BY 1, 2 LIMIT {limit}",
                f"SELECT u.id, count(*), sum(total) {joined} GROUP BY 1 ORDER BY 1 DESC LIMIT {limit}",
                f"SELECT count(*) {joined} WHERE u.id = {user} AND o.total > 5 OR u.id = 1 AND o.total > 9",
                f"SELECT sum(quantity) FROM orders o JOIN items i ON i.order_id = o.id WHERE {where}",
                f"SELECT o.id, i.id FROM orders o LEFT JOIN items i ON i.order_id = o.id ORDER BY 1 DESC, 2 LIMIT {limit}",
                f"SELECT id FROM users u WHERE id < 9 AND {exists} (SELECT FROM orders o WHERE user_id = u.id AND {where}) ORDER BY 1",
                f"SELECT id, lag(total) OVER w, sum(total) OVER w FROM orders WINDOW w AS (ORDER BY id) ORDER BY id LIMIT {limit}",
                f"SELECT * FROM (SELECT id, row_number() OVER (ORDER BY id DESC) n FROM orders) s WHERE n <= {limit} ORDER BY n",
                f"SELECT id, created FROM orders UNION ALL TABLE archive ORDER BY 2 {draw.choice(['', 'DESC'])} LIMIT {limit}",
            ])
