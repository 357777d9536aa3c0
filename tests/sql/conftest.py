"""Fixtures of the SQL tests. `LIGHTCONE` names the program under test.

`LIGHTCONE_SQL_PORT` and `POSTGRESQL_PORT` name servers that run already, such as lc-pg's example `memory_server`.
"""

import difflib
import os
from collections.abc import Callable, Iterator

import pytest
from databases import Database, running_postgresql, unique_name
from harness import Cluster, running_cluster
from harness.fixtures import cluster, new_node, node, nodes, start_cluster  # noqa: F401
from harness.ports import port_block
from sessions import AP, EU, NEARBY, US, at


@pytest.fixture(scope="session")
def postgresql() -> Iterator[Database]:
    """The database `postgres` of a real PostgreSQL."""
    if port := os.environ.get("POSTGRESQL_PORT"):
        yield Database(int(port))
        return
    with port_block() as port, running_postgresql(port) as server:
        yield server


@pytest.fixture(scope="session")
def lightcone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    """The database `postgres` of a cluster with one node."""
    if port := os.environ.get("LIGHTCONE_SQL_PORT"):
        yield Database(int(port))
        return
    with running_cluster(tmp_path_factory.mktemp("c"), regions=["us-east"]) as running:
        yield Database(running.sql_port("us-east"))


@pytest.fixture
def database_name() -> str:
    return unique_name()


@pytest.fixture
def database(lightcone: Database, database_name: str) -> Iterator[Database]:
    """An empty database in Lightcone."""
    with lightcone.temporary(database_name) as created:
        yield created


@pytest.fixture(scope="module")
def regional_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three nearby regions, shared by the tests of a file. A test must undo its faults."""
    with running_cluster(tmp_path_factory.mktemp("r"), options=NEARBY) as running:
        yield running


@pytest.fixture
def regional(regional_cluster: Cluster, database_name: str) -> Iterator[dict[str, Database]]:
    """An empty database with all three regions and the primary region us-east, by the region to connect to."""
    with at(regional_cluster, US, "postgres").temporary(database_name) as created:
        created.alter(f'SET PRIMARY REGION "{US}"')
        yield {region: at(regional_cluster, region, database_name) for region in (US, EU, AP)}


@pytest.fixture
def reference(postgresql: Database, database_name: str) -> Iterator[Database]:
    """An empty database of the same name in PostgreSQL."""
    with postgresql.temporary(database_name) as created:
        yield created


@pytest.fixture(params=["database", "reference"])
def either(request: pytest.FixtureRequest) -> Database:
    """Runs a test on both servers, which shows that it expects what PostgreSQL does."""
    return request.getfixturevalue(request.param)


@pytest.fixture
def compare(reference: Database, database: Database) -> Callable[[Callable[[Database], str]], str]:
    """Runs a function on both servers, and returns its text, which must be the same."""

    def run(function: Callable[[Database], str]) -> str:
        expected, found = function(reference), function(database)
        lines = difflib.unified_diff(expected.split("\n"), found.split("\n"), "PostgreSQL", "Lightcone", n=1, lineterm="")
        if difference := "\n".join(lines):
            pytest.fail(difference, pytrace=False)
        return found

    return run
