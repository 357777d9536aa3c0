"""An ordinary Flask application with an ordinary Redis client. It knows nothing of regions, gateways or sessions."""

import os

import redis
from flask import Flask, request

app = Flask(__name__)
db = redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)


@app.get("/healthz")
def health():
    return "ok"


@app.get("/<any(carts, profiles):table>/<user>")
def show(table, user):
    return {"value": db.get(f"{table}:{user}")}


@app.put("/<any(carts, profiles):table>/<user>")
def save(table, user):
    db.set(f"{table}:{user}", request.get_data())
    return {}


@app.post("/orders")
def order():
    return {"number": db.incr("orders:last")}
