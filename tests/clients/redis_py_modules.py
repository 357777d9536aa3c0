"""A pytest plugin that enables the tests which redis-py runs only if `INFO` lists the JSON module. Lightcone has those
commands built in."""


def pytest_collection() -> None:
    from tests.conftest import REDIS_INFO

    REDIS_INFO["modules"] = [{"name": "ReJSON", "ver": 999_999}]
