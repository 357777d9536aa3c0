"""The rows of the tests."""

from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

from .models import Book, Customer, Line, Order, Product, Rating, Tag

# The orders span the beginning of summer time.
START = datetime(2024, 3, 29, 23, 30, 15, 250_000, UTC)


def create() -> None:
    customers = []
    for n, name in enumerate(["Ada", "Björn", "O'Neil", "100%_\\", "ada"]):
        fields = {"email": f"C{n}@example.com", "token": UUID(int=n), "born": date(1980 + n, 1 + 2 * n, 28)}
        address, referrer = [None, "192.0.2.1", "2001:db8::1"][n % 3], customers[n // 2] if n else None
        customers.append(Customer.objects.create(name=name, address=address, referrer=referrer, **fields))
    tags = Tag.objects.bulk_create(Tag(slug) for slug in ["new", "sale", "rare"])
    products = Product.objects.bulk_create(
        Product(
            name=name,
            price=Decimal("2.35") * (n + 1),
            weight=n / 4 or None,
            details={"rank": n, "maker": {"name": name.title()}, "parts": [n, "x"], f"k{n}": None},
            sizes=list(range(n)),
            colours=["red", "a, b", "blue"][:n],
            picture=bytes([0, n, 255]),
        )
        for n, name in enumerate(["tea", "teapot", "cup", "spoon"])
    )
    products.append(Book.objects.create(name="manual", price=30, stock=0, pages=200))
    for n, product in enumerate(products):
        product.tags.set(tags[: n % 4])
        Rating.objects.create(customer=customers[n % 2], product=product, stars=n)
    for n in range(7):
        times = {"placed": START + timedelta(hours=13 * n * n), "delay": timedelta(hours=11 * n), "slot": time(8 + n, 15)}
        order = Order.objects.create(customer=customers[n % 3], is_paid=n % 2 == 0, **times)
        Line.objects.bulk_create(Line(order=order, product=products[(n + k) % 4], quantity=n + k) for k in range(n % 4))
