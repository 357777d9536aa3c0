"""Wagtail runs its migrations, publishes pages, and finds them with its search backend for PostgreSQL."""

import os
from urllib.parse import urlsplit

import django
from django.conf import settings
from django.core.management import call_command

url = urlsplit(os.environ["DATABASE_URL"])
database = {"NAME": url.path[1:], "USER": url.username, "PASSWORD": url.password, "HOST": url.hostname, "PORT": url.port}
settings.configure(
    ROOT_URLCONF="wagtail.urls",
    SECRET_KEY="test",
    USE_TZ=True,
    STATIC_URL="/static/",
    WAGTAILADMIN_BASE_URL="http://localhost",
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **database}},
    INSTALLED_APPS=[
        *(f"django.contrib.{it}" for it in ("auth", "contenttypes", "sessions", "postgres")),
        *(f"wagtail.{it}" for it in ("admin", "users", "documents", "images", "search", "contrib.redirects")),
        "wagtail",
        "taggit",
    ],
    WAGTAILSEARCH_BACKENDS={"default": {"BACKEND": "wagtail.search.backends.database", "SEARCH_CONFIG": "english"}},
)
django.setup()
call_command("migrate", verbosity=0)

from wagtail.models import Page
from wagtail.search.query import Not, Phrase, PlainText

home = Page.objects.get(depth=2)
for title in ("Baking bread", "Breads of France", "Bread and baked beans, with more bread", "Running a bakery"):
    home.add_child(instance=Page(title=title)).save_revision().publish()
Page.objects.get(title="Running a bakery").move(Page.objects.get(title="Baking bread"), "last-child")
call_command("update_index", verbosity=0)
for query in ("bread", "run", Phrase("baked beans"), PlainText("bread") & Not(PlainText("france"))):
    print([(page.title, round(page.score, 4)) for page in Page.objects.live().search(query).annotate_score("score")])
print(sorted(page.url_path for page in Page.objects.autocomplete("bak")))
Page.objects.get(title="Baking bread").delete()
print(sorted(page.title for page in Page.objects.search("bread")), Page.objects.count())
