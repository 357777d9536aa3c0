"""The migration 0002_localities says where these rows are stored."""

from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.contrib.postgres.functions import RandomUUID
from django.db import models

from .regions import current_region


class RegionField(models.TextField):
    def db_type(self, connection):
        return "crdb_internal_region"


class InRegion(models.Manager):
    """A query without a region would ask all of them, and be refused outside the EU."""

    def get_queryset(self):
        return super().get_queryset().filter(region=current_region())


class CustomersInRegion(InRegion, BaseUserManager):
    pass


class Regional(models.Model):
    # A key that the database draws at random needs no check in other regions.
    id = models.UUIDField(primary_key=True, db_default=RandomUUID())
    region = RegionField(default=current_region)

    objects = InRegion()

    class Meta:
        abstract = True
        # For `save` and for related objects.
        base_manager_name = "objects"


class Product(models.Model):
    name = models.TextField(unique=True)
    price = models.DecimalField(max_digits=8, decimal_places=2)

    def __str__(self):
        return f"{self.name} ({self.price})"


class Customer(Regional, AbstractBaseUser):
    email = models.EmailField()
    address = models.CharField(max_length=200)

    objects = CustomersInRegion()

    USERNAME_FIELD = "email"

    class Meta(Regional.Meta):
        constraints = (models.UniqueConstraint(fields=["region", "email"], name="one_account_per_email"),)


class Order(Regional):
    customer = models.ForeignKey(Customer, models.CASCADE, related_name="orders")
    product = models.ForeignKey(Product, models.PROTECT)
    quantity = models.PositiveSmallIntegerField()
    # From the order form. A customer who sends it again after an error gets no second order.
    reference = models.UUIDField()
    placed = models.DateTimeField(auto_now_add=True)

    class Meta(Regional.Meta):
        constraints = (models.UniqueConstraint(fields=["region", "customer", "reference"], name="one_order_per_form"),)
