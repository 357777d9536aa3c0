"""The shop's books as one region has them, compared with what customers were told."""

from collections import Counter

from checks import Checks
from clients import Endpoints
from customers import STOCK, Customers


def balance(checks: Checks, endpoints: Endpoints, customers: Customers) -> None:
    """Every order is there and its article left the stock once; every view is counted once."""
    told = {order.number: (order.article, order.customer) for order in customers.orders()}
    with endpoints.client() as client:
        last = int(client.ask("GET", "orders:last"))
        pipeline = client.redis.pipeline(transaction=False)
        for number in range(1, last + 1):
            pipeline.hmget(f"orders:{number}", "article", "customer")
        written = {number: tuple(order) for number, order in enumerate(pipeline.execute(), 1) if any(order)}
        stock = dict(zip(STOCK, map(int, client.ask("MGET", *(f"orders:stock:{article}" for article in STOCK))), strict=True))
        views = dict(zip(STOCK, client.ask("MGET", *(f"views:{article}" for article in STOCK)), strict=True))
    lost = told.keys() - written.keys()
    other = [number for number in told.keys() & written.keys() if told[number] != written[number]]
    unknown = written.keys() - told.keys()
    held = not (lost or other or unknown)
    checks.hold(held, f"{endpoints.name}: {len(written)} orders; {len(lost)} lost, {len(other)} of somebody else, {len(unknown)} that nobody was told of")
    sold = Counter(article for article, _ in written.values())
    wrong = {article: f"{STOCK[article]} - {sold[article]} is not {left}" for article, left in stock.items() if STOCK[article] - sold[article] != left}
    checks.hold(not wrong and min(stock.values()) >= 0, f"{endpoints.name}: the stock is what was there without what was sold{f': {wrong}' if wrong else ''}")
    viewed = customers.views()
    wrong = {article: f"{count}, not {viewed[article]}" for article, count in views.items() if int(count or 0) != viewed[article]}
    checks.hold(not wrong, f"{endpoints.name}: {viewed.total()} views of articles are counted{f': {wrong}' if wrong else ''}")
