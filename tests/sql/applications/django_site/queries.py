"""Prints the results of ORM queries. Run it in Django's shell."""

from datetime import UTC, date, time, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

from django.contrib.postgres import aggregates
from django.contrib.postgres.expressions import ArraySubquery
from django.db import DatabaseError, models
from django.db.models import (
    Avg,
    Case,
    Count,
    Exists,
    F,
    Max,
    Min,
    OuterRef,
    Q,
    Subquery,
    Sum,
    Value,
    When,
    Window,
)
from django.db.models import functions as fn
from django.db.models.fields.json import KT
from shop import sample
from shop.models import Book, Customer, Line, Order, Product, Rating

customers, products, orders, lines, ratings = (model.objects.order_by("pk") for model in (Customer, Product, Order, Line, Rating))
own_orders = orders.filter(customer=OuterRef("pk"))


def show(label, rows):
    try:
        print(label, *rows, sep=" | ")
    except DatabaseError as error:
        print(label, "FAILED", error)


def where(rows, *conditions, **lookups):
    for condition in [*conditions, *map(Q, lookups.items())]:
        label = str(condition).split(" at 0x")[0]
        show(label, rows.filter(condition).values_list("pk"))
        show(f"not {label}", rows.exclude(condition).values_list("pk"))


def select(rows, *expressions):
    for expression in expressions:
        show(type(expression).__name__, rows.annotate(result=expression).values_list("result", flat=True))


def filters():
    where(customers, name__iexact="ADA", name__contains="%_\\", name__icontains="'n", name__startswith="Bj", name__iendswith="DA")
    where(customers, name__regex=r"^\d+", name__iregex="^a.A$", name__in=["Ada", None], name__range=("B", "P"))
    where(customers, name__contains=F("referrer__name"), referrer__referrer__isnull=True, token__endswith="02")
    where(customers, address="192.0.2.1", address__contains="db8", born__year__gte=1982, born__week_day=2, born__quarter=2)
    where(customers, Exists(own_orders), Q(pk=1) ^ Q(name__iexact="ada"), Q(order__is_paid=True) | Q(referrer=None))
    where(customers, order__line__product__tags="rare", pk__in=orders.values("customer")[:2], pk__gt=2**40)
    where(orders, placed__date=date(2024, 3, 30), placed__time__lt=time(6), placed__hour=0, placed__iso_year=2024)
    where(orders, delay__gt=timedelta(1), placed__gt=sample.START + F("delay") * 3, slot__hour=9, placed__lt=fn.Now())
    where(products, price__gte=Decimal("7.05"), weight__lt=F("price") / 15, book__pages=200, picture=b"\0\1\xff")
    where(products, details__rank__gt=1, details__maker__name="Cup", details__maker__name__icontains="TEA", details__k1=None)
    where(products, details__has_key="k2", details__has_keys=["rank", "k0"], details__has_any_keys=["k1", "k3"], details={})
    where(products, details__contains={"parts": [2]}, details__contained_by={"a": 1}, details__parts__0__in=[1, 3])
    where(products, sizes__contains=[1], sizes__contained_by=[0, 5], sizes__len=2, sizes__1=1, sizes__0_2=[0, 1], sizes=[])
    where(products, colours__overlap=["a, b"], colours__0__iexact="RED", colours__icontains="blu")
    where(ratings, pk=(1, 1), pk__gt=(1, 3), pk__in=[(1, 3), (2, 2)])


def functions():
    texts = (fn.Length, fn.Reverse, fn.Trim, fn.LTrim, fn.Ord, fn.MD5)
    select(customers, *(function("name") for function in texts), fn.Upper("email"), fn.Lower("email"), fn.Chr(Value(228)))
    select(customers, fn.Concat("name", Value("/"), "referrer__name"), fn.Left("name", 3), fn.Right("name", 2))
    select(customers, fn.LPad("name", 6, Value("*")), fn.Repeat("name", 2), fn.Replace("name", Value("a")), fn.Substr("name", 2, 2))
    select(customers, fn.StrIndex("name", Value("d")), fn.NullIf("name", Value("Ada")), fn.Collate("name", "C"))
    numbers = (fn.Abs, fn.Ceil, fn.Floor, fn.Round, fn.Sign, fn.Sqrt, fn.Exp, fn.Ln)
    select(products, *(function(column) for function in numbers for column in ("price", "weight")))
    select(products, fn.Round("price", 1), fn.Mod("price", 2), fn.Power("price", 2), fn.Log(2, "price"), fn.Degrees("weight"))
    select(products, F("price") / 3, F("stock") % 3, F("pk") ** 2, F("pk").bitxor(3), F("pk").bitleftshift(2), F("name")[1:3])
    select(products, fn.Coalesce("weight", 0.0), fn.Greatest("weight", 0.4), fn.Cast("price", models.CharField(max_length=3)))
    select(products, KT("details__maker__name"), F("details__parts"), fn.JSONObject(n="name", p="price"), fn.JSONArray("pk", "name"))
    select(products, Case(When(stock=0, then=Value("out")), When(price__lt=5, then="name"), output_field=models.TextField()))
    for unit in ("year", "quarter", "month", "week", "day", "hour", "minute", "second"):
        select(orders, fn.Extract("placed", unit), fn.Trunc("placed", unit, tzinfo=ZoneInfo("Asia/Kolkata")))
    select(orders, fn.TruncDate("placed"), fn.TruncTime("placed", tzinfo=UTC), fn.TruncHour("slot"), fn.Extract("delay", "epoch"))
    select(orders, F("placed") - sample.START, F("placed") + F("delay"), F("customer__born") - date(1980, 1, 1))


def groups_and_windows():
    select(customers, Count("order"), Count("order__line__product", distinct=True), Count("order", filter=Q(order__is_paid=True)))
    select(customers, Sum(F("order__line__quantity") * F("order__line__product__price"), default=0), Avg("order__delay"))
    select(customers, Min("order__placed"), Max("order__slot"), models.StdDev("order__id"), models.Variance("order__id", sample=True))
    select(customers, aggregates.BoolAnd("order__is_paid"), aggregates.BitOr("order__id"), ArraySubquery(own_orders.values("pk")))
    select(customers, Subquery(own_orders.order_by("-placed").values("placed")[:1]))
    select(products, aggregates.ArrayAgg("tags", order_by="-tags"), aggregates.JSONBAgg("tags", order_by="tags"))
    select(products, aggregates.StringAgg("tags__slug", ",", distinct=True, order_by="tags__slug"))
    ranks = [fn.RowNumber(), fn.Rank(), fn.DenseRank(), fn.PercentRank(), fn.CumeDist(), fn.Ntile(2)]
    for function in [*ranks, fn.Lag("quantity", default=0), fn.Lead("quantity", 2), fn.NthValue("quantity", 2), Sum("points")]:
        select(lines, Window(function, partition_by="product", order_by=["-quantity", "pk"]))
    select(lines, *(Window(Avg("quantity"), order_by="pk", frame=frame) for frame in (models.RowRange(-2, 1), models.ValueRange(0))))
    where(orders.annotate(rank=Window(fn.Rank(), partition_by="customer", order_by="placed")), rank=1)
    where(customers.annotate(count=Count("order")), count__gt=2)
    show("by month", orders.values(month=fn.TruncMonth("placed")).annotate(Count("pk")).order_by("month"))
    show("of groups", customers.annotate(count=Count("order")).aggregate(Avg("count"), Max("count")).items())


def query_sets():
    cheap, tagged = products.filter(price__lt=6).values("name"), products.filter(tags="new").values("name")
    for combined in (cheap.union(tagged), cheap.union(tagged[:1], all=True), cheap.intersection(tagged), cheap.difference(tagged)):
        show(combined.query.combinator, combined.order_by("-name"))
    show("distinct on", orders.order_by("customer", "-placed").distinct("customer"))
    show("nulls last", products.order_by(F("weight").desc(nulls_last=True), "pk")[1:4])
    show("dates", orders.datetimes("placed", "week"))
    show("joined", (line.order.customer.referrer for line in lines.select_related("order__customer__referrer", "product__book")))
    show("prefetched", (each.two for each in customers.prefetch_related(models.Prefetch("order_set", orders[:2], "two"))))
    paid = models.FilteredRelation("order", condition=Q(order__is_paid=True))
    select(customers.annotate(paid=paid), Max("paid__placed"))
    show("cursor", lines.values().iterator(chunk_size=2))
    show("raw", Product.objects.raw("SELECT * FROM shop_product WHERE id = ANY(%s) ORDER BY id", [[1, 3]]))
    print(products.order_by("?")[:3].count(), tagged.distinct().count(), bool(cheap.explain()))


def writes():
    print(products.filter(tags="sale").update(price=F("price") * Decimal("1.075"), name=fn.Upper("name")))
    print(orders.update(is_paid=Exists(lines.filter(order=OuterRef("pk"), quantity__gt=4))))
    changed = [Product(pk=n, weight=n, details={"n": n}, sizes=[n]) for n in (1, 2)]
    print(products.bulk_update(changed, ["weight", "details", "sizes"]))
    for options in ({"ignore_conflicts": True}, {"update_conflicts": True, "update_fields": ["price"], "unique_fields": ["name"]}):
        print(products.bulk_create([Product(name="tea", price=9), Product(name="milk", price=1)], **options))
    print(Book.objects.update_or_create(name="manual", defaults={"pages": 201, "stock": 1}))
    print(customers.filter(name="Ada").delete()[0], ratings.filter(product__tags="rare").delete()[0])
    for rows in (customers, products, orders, lines, ratings):
        show(rows.model.__name__, rows.values_list())


for part in (sample.create, filters, functions, groups_and_windows, query_sets, writes):
    part()
