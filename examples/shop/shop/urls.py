from django.urls import include, path, re_path

from . import views
from .regions import REGIONS

regional = [
    path("sign-up", views.sign_up, name="sign_up"),
    path("sign-in", views.sign_in, name="sign_in"),
    path("orders", views.orders, name="orders"),
]
urlpatterns = [path("", views.catalogue), re_path(f"^(?P<region>{'|'.join(REGIONS)})/", include(regional))]
