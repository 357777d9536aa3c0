from django.contrib import admin

from .models import Customer, Line, Order, Product


class Lines(admin.TabularInline):
    model = Line


admin.site.register(Customer, list_display=["name", "referrer"], search_fields=["name", "=email"], date_hierarchy="born")
admin.site.register(Product, list_display=["name", "price"], search_fields=["name", "tags__slug"], list_filter=["tags"])
admin.site.register(Order, inlines=[Lines], list_filter=["is_paid", "placed", "customer"], date_hierarchy="placed")
