import uuid

from django import forms
from django.contrib.auth.forms import BaseUserCreationForm

from .models import Customer, Product


class SignUpForm(BaseUserCreationForm):
    class Meta:
        model = Customer
        fields = ("email", "address")


class OrderForm(forms.Form):
    product = forms.ModelChoiceField(Product.objects.order_by("name"), empty_label=None)
    quantity = forms.IntegerField(min_value=1, max_value=99, initial=1)
    reference = forms.UUIDField(initial=uuid.uuid4, widget=forms.HiddenInput)
