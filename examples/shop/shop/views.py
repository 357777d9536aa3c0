from django.contrib.auth import login
from django.contrib.auth.forms import AuthenticationForm
from django.db import IntegrityError
from django.shortcuts import redirect, render

from .forms import OrderForm, SignUpForm
from .models import Product
from .regions import REGIONS


def catalogue(request):
    return render(request, "catalogue.html", {"products": Product.objects.order_by("name"), "regions": REGIONS})


def sign_up(request, region):
    form = SignUpForm(request.POST or None)
    if form.is_valid():
        try:
            login(request, form.save())
            return redirect("orders", region)
        except IntegrityError:
            form.add_error("email", "This address has an account already.")
    return render(request, "form.html", {"action": "Sign up", "form": form})


def sign_in(request, region):
    form = AuthenticationForm(request, request.POST or None)
    if form.is_valid():
        login(request, form.get_user())
        return redirect("orders", region)
    return render(request, "form.html", {"action": "Sign in", "form": form})


def orders(request, region):
    if not request.user.is_authenticated:
        return redirect("sign_in", region)
    form = OrderForm(request.POST or None)
    if form.is_valid():
        request.user.orders.get_or_create(reference=form.cleaned_data["reference"], defaults=form.cleaned_data)
        return redirect("orders", region)
    placed = request.user.orders.select_related("product").order_by("-placed")
    return render(request, "orders.html", {"action": "Order", "form": form, "customer": request.user, "orders": placed})
