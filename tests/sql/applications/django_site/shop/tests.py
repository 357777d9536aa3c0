"""The admin and transactions, under Django's test runner."""

from concurrent.futures import ThreadPoolExecutor

from django.contrib import admin
from django.contrib.auth.models import User
from django.core.cache import cache
from django.db import (
    DataError,
    IntegrityError,
    OperationalError,
    connection,
    transaction,
)
from django.db.models import F
from django.test import TestCase, TransactionTestCase

from . import sample
from .models import Customer, Line, Order, Product, Tag


class Admin(TestCase):
    @classmethod
    def setUpTestData(cls):
        sample.create()
        User.objects.create_superuser("owner", password="secret")

    def setUp(self):
        self.post("login/", username="owner", password="secret")

    def post(self, path, **form):
        self.assertEqual(self.client.post(f"/admin/{path}", form).status_code, 302)

    def test_every_page_opens(self):
        for model in admin.site._registry:
            pages = ["?_facets=1", "add/"]
            if row := model.objects.first():
                pages += [f"{row.pk}/{page}/" for page in ("change", "history", "delete")]
            for page in pages:
                path = f"/admin/{model._meta.app_label}/{model._meta.model_name}/{page}"
                self.assertEqual(self.client.get(path).status_code, 200, path)

    def test_lists_are_searched_and_filtered(self):
        for query, count in [
            ("customer/?q=ADA&o=-1", 2),
            ("customer/?q=%25", 1),
            ("customer/?born__year=1981", 1),
            ("product/?q=sale", 2),
            ("order/?placed__year=2024&placed__month=3", 2),
            ("order/?is_paid__exact=1", 4),
        ]:
            self.assertEqual(self.client.get(f"/admin/shop/{query}").context["cl"].result_count, count, query)

    def test_a_row_is_added_changed_and_deleted(self):
        form = {"name": "tray", "price": "4.50", "stock": 3, "details": '{"a": 1}', "sizes": "1,2", "tags": ["new"]}
        self.assertContains(self.client.post("/admin/shop/product/add/", form | {"price": 0}), "positive_price")
        self.post("shop/product/add/", **form)
        tray = Product.objects.get(tags="new", sizes=[1, 2], details__a=1)
        self.post(f"shop/product/{tray.pk}/change/", **form | {"stock": 4})
        self.assertContains(self.client.get(f"/admin/shop/product/{tray.pk}/history/"), "Changed Stock")
        self.post("shop/product/", action="delete_selected", _selected_action=[tray.pk], post="yes")
        self.assertFalse(Product.objects.filter(name="tray"))

    def test_the_database_is_a_cache(self):
        cache.set_many({"a": 1, "b": 2})
        cache.touch("b", -1)
        self.assertEqual((cache.add("a", 5), cache.incr("a"), cache.get_many("ab")), (False, 2, {"a": 2}))


def on_other_connections(function, count=1):
    def run(_):
        try:
            with transaction.atomic():
                return function()
        finally:
            connection.close()

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(run, range(count)))


class Transactions(TransactionTestCase):
    available_apps = ("shop",)
    reset_sequences = True

    def setUp(self):
        sample.create()

    def test_an_error_rolls_back_to_the_savepoint(self):
        with transaction.atomic():
            Tag.objects.create(slug="kept")
            for error, change in [(IntegrityError, {"email": "c1@EXAMPLE.com"}), (DataError, {"name": "x" * 41})]:
                with self.assertRaises(error), transaction.atomic():
                    Tag.objects.create(slug="undone")
                    Customer.objects.filter(pk=1).update(**change)
            self.assertEqual(on_other_connections(Tag.objects.count), [3])
        self.assertEqual(on_other_connections(Tag.objects.count), [4])

    def test_foreign_keys_are_checked_at_commit(self):
        with transaction.atomic():
            Line.objects.create(order_id=1, product_id=90, quantity=1)
            Product.objects.create(pk=90, name="late", price=1)
        with self.assertRaises(IntegrityError), transaction.atomic():
            line = Line.objects.create(order_id=1, product_id=91, quantity=1)
        self.assertFalse(Line.objects.filter(pk=line.pk))

    def test_a_locked_row_is_skipped_or_refused(self):
        with transaction.atomic():
            Order.objects.select_related("customer").select_for_update(of=["self"]).get(pk=1)
            self.assertEqual(on_other_connections(Order.objects.select_for_update(skip_locked=True).first)[0].pk, 2)
            self.assertEqual(on_other_connections(Customer.objects.select_for_update(nowait=True).first)[0].pk, 1)
            with self.assertRaises(OperationalError):
                on_other_connections(Order.objects.select_for_update(nowait=True, no_key=True).first)

    def test_concurrent_writers_lose_nothing(self):
        sold = on_other_connections(lambda: Product.objects.filter(pk=1, stock__gte=3).update(stock=F("stock") - 3), 6)
        self.assertEqual((sum(sold), Product.objects.get(pk=1).stock), (3, 1))
        self.assertEqual(sum(on_other_connections(lambda: Tag.objects.get_or_create(slug="once")[1], 6)), 1)
