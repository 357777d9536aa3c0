"""Every kind of field, relation, constraint and index. The tests generate the migration."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Lower


class Customer(models.Model):
    name = models.CharField(max_length=40, db_index=True, db_comment="As printed on parcels")
    email = models.EmailField()
    token = models.UUIDField(unique=True)
    address = models.GenericIPAddressField(null=True, blank=True)
    born = models.DateField()
    referrer = models.ForeignKey("self", models.SET_NULL, null=True, blank=True)

    class Meta:
        db_table_comment = "People who order"
        constraints = (models.UniqueConstraint(Lower("email"), name="one_email"),)


class Tag(models.Model):
    slug = models.SlugField(primary_key=True)


class Product(models.Model):
    name = models.TextField(unique=True)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    weight = models.FloatField(null=True, blank=True)
    stock = models.PositiveIntegerField(db_default=10)
    details = models.JSONField(default=dict, blank=True)
    sizes = ArrayField(models.IntegerField(), default=list, blank=True)
    colours = ArrayField(models.CharField(max_length=10), default=list, blank=True)
    picture = models.BinaryField(null=True)
    tags = models.ManyToManyField(Tag, blank=True)

    class Meta:
        constraints = (models.CheckConstraint(condition=Q(price__gt=0), name="positive_price"),)
        indexes = (models.Index(fields=["-price"], condition=Q(stock__gt=0), include=["name"], name="in_stock"),)


class Book(Product):
    pages = models.SmallIntegerField()


class Order(models.Model):
    customer = models.ForeignKey(Customer, models.CASCADE)
    placed = models.DateTimeField()
    delay = models.DurationField()
    slot = models.TimeField()
    is_paid = models.BooleanField(default=False)


class Line(models.Model):
    order = models.ForeignKey(Order, models.CASCADE)
    product = models.ForeignKey(Product, models.PROTECT)
    quantity = models.PositiveSmallIntegerField()
    points = models.GeneratedField(expression=F("quantity") * 5, output_field=models.IntegerField(), db_persist=True)

    class Meta:
        unique_together = (("order", "product"),)


class Rating(models.Model):
    pk = models.CompositePrimaryKey("customer", "product")
    customer = models.ForeignKey(Customer, models.CASCADE)
    product = models.ForeignKey(Product, models.CASCADE)
    stars = models.IntegerField()
