"""A web server in each region, with the limits of Flask-Limiter."""

from customers import LIMIT, ask_all
from flask import Flask, request
from flask_limiter import Limiter
from part import PART

PASSES = {200: True, 429: False}


def web_server(url: str) -> Flask:
    app = Flask(__name__)
    limiter = Limiter(lambda: request.args["customer"], app=app, storage_uri=url, strategy=PART.variant, storage_options={"key_prefix": "visits"})
    app.route("/")(limiter.limit(LIMIT)(lambda: "welcome"))
    return app


if __name__ == "__main__":
    servers = [web_server(url) for url in PART.urls]
    ask_all(lambda customer, region: PASSES[servers[region].test_client().get(f"/?customer={customer}").status_code])
