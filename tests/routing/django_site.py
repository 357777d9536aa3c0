"""A Django site with a cart in the session. Arguments: its port, its Redis URL, and a file with further settings."""

import runpy
import sys

from django.conf import settings
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.middleware.csrf import get_token
from django.shortcuts import redirect
from django.urls import path
from django.utils.html import format_html

PAGE = """<!doctype html><link rel="icon" href="data:,"><p id="cart">{}</p><form method="post">
<input type="hidden" name="csrfmiddlewaretoken" value="{}"><input name="item"><button>Add</button></form>"""


def cart(request: HttpRequest) -> HttpResponse:
    items = request.session.get("cart", [])
    if request.method == "POST":
        request.session["cart"] = [*items, request.POST["item"]]
        return redirect("/?added")
    return HttpResponse(format_html(PAGE, " ".join(items), get_token(request)))


urlpatterns = [path("", cart), path("healthz", lambda _: HttpResponse("ok"))]

if __name__ == "__main__":
    port, redis_url, further = sys.argv[1:]
    settings.configure(
        SECRET_KEY="only for this test",
        ROOT_URLCONF=__name__,
        MIDDLEWARE=[
            "django.middleware.common.CommonMiddleware",
            "django.contrib.sessions.middleware.SessionMiddleware",
            "django.middleware.csrf.CsrfViewMiddleware",
        ],
        CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": redis_url}},
        SESSION_ENGINE="django.contrib.sessions.backends.cache",
        **{name: value for name, value in runpy.run_path(further).items() if name.isupper()},
    )
    run("127.0.0.1", int(port), get_wsgi_application(), threading=True)
