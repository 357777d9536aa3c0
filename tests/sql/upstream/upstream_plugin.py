"""A pytest plugin that runs a driver's suite against the server in libpq's environment variables.

The list of exceptions has paragraphs. Each begins with `fails: REASON` or `not run: REASON`, and continues with the
ends of test ids, in which `*` matches anything. A test that is listed as failing must fail.
"""

import os
import re
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest
from asyncpg import _testbase

# One test of asyncpg goes through all types, and would stop at the first one that Lightcone lacks.
MISSING_TYPES = re.compile("macaddr8|txid_snapshot|pg_snapshot|xid8|path|box|line|lseg|polygon|circle|tid")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--exceptions", type=Path)


def pytest_configure() -> None:
    server = (os.environ["PGHOST"], int(os.environ["PGPORT"]))

    def refuse_other_addresses(event: str, arguments: tuple) -> None:
        """A test must not reach a developer's own PostgreSQL on the default port."""
        if event == "socket.connect" and arguments[1] != server:
            pytest.fail(f"the test connects to {arguments[1]}")

    sys.addaudithook(refuse_other_addresses)
    # This assertion depends on the machine's speed. The others in the same tests remain.
    _testbase.TestCase.assertRunUnder = lambda *_: nullcontext()
    # asyncpg's tests of pools assume that the database under test is called `postgres`.
    _testbase.ClusterTestCase.get_connection_spec = staticmethod(
        lambda options=(): {name: value for name, value in dict(options).items() if (name, value) != ("database", "postgres")}
    )


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef):
    """pg8000's tests take only the address from the environment."""
    value = yield
    if fixturedef.argname == "db_kwargs":
        value["user"] = os.environ["PGUSER"]
    return value


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if codecs := sys.modules.get("tests.test_codecs"):
        codecs.type_samples = [sample for sample in codecs.type_samples if not MISSING_TYPES.fullmatch(sample[0])]
    if pools := sys.modules.get("tests.test_pool"):
        pools.POOL_NOMINAL_TIMEOUT = 60
    for paragraph in config.getoption("exceptions").read_text().split("\n\n"):
        heading, *patterns = paragraph.splitlines()
        kind, reason = heading.split(": ", 1)
        mark = {"fails": pytest.mark.xfail(reason=reason, strict=True), "not run": pytest.mark.skip(reason=reason)}[kind]
        for pattern in patterns:
            expression = re.compile(re.escape(pattern).replace(r"\*", ".*") + "$")
            matching = [item for item in items if expression.search(item.nodeid)]
            if not matching:
                raise pytest.UsageError(f"no test matches {pattern}")
            for item in matching:
                item.add_marker(mark)
