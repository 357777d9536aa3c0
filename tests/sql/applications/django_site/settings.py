"""An ordinary Django site. libpq's environment variables name its database."""

import os

SECRET_KEY = "only for tests"
ROOT_URLCONF = "urls"
STATIC_URL = "/static/"
SITE_ID = 1
TIME_ZONE = "Europe/Berlin"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
CONTRIB = ["admin", "auth", "contenttypes", "sessions", "messages", "sites", "flatpages", "redirects", "postgres"]
INSTALLED_APPS = [*(f"django.contrib.{name}" for name in CONTRIB), "shop", "history"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": os.environ["PGDATABASE"],
        "OPTIONS": {"server_side_binding": os.environ.get("BINDING") == "server"},
    }
}
CACHES = {"default": {"BACKEND": "django.core.cache.backends.db.DatabaseCache", "LOCATION": "cache"}}
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
PROCESSORS = [
    "django.template.context_processors.request",
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
]
TEMPLATES = [
    {"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True, "OPTIONS": {"context_processors": PROCESSORS}}
]
