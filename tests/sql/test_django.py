"""The site in applications/django_site behaves as on PostgreSQL, with Django's own backend and psycopg."""

import shutil
import sys
from pathlib import Path

import pytest
from databases import Database


@pytest.fixture(scope="module")
def manage(tmp_path_factory, postgresql):
    """Runs a management command in a copy of the site."""
    site = shutil.copytree(Path(__file__).parent / "applications/django_site", tmp_path_factory.mktemp("django") / "site")

    def run(database: Database, *arguments: str, **variables: str) -> str:
        command = [sys.executable, "-m", "django", *arguments, "--settings=settings"]
        return database.run_client(*command, cwd=site, PYTHONHASHSEED="0", **variables)

    run(postgresql, "makemigrations", "shop")
    return run


@pytest.mark.short
def test_the_test_runner_creates_a_database_in_which_the_admin_and_transactions_work(manage, database):
    assert "Found 8 test(s)" in manage(database, "test", "--noinput")


@pytest.mark.short
def test_each_migration_gives_the_same_schema_and_rows_in_both_directions(manage, compare):
    output = compare(lambda server: manage(server, "shell", "-c", "import history.replay"))
    assert output.count("Applying") == output.count("Unapplying") == 7


@pytest.mark.parametrize("binding", [pytest.param("client", marks=pytest.mark.short), "server"])
def test_queries_have_the_same_results(manage, compare, binding):
    def query(server: Database) -> str:
        manage(server, "migrate", "shop")
        return manage(server, "shell", "-c", "import queries", BINDING=binding)

    assert [line for line in compare(query).splitlines() if "FAILED" in line] == []


def test_inspectdb_finds_the_same_models_and_contrib_migrations_are_reversible(manage, compare):
    def inspect(server: Database) -> str:
        commands = ["migrate", "inspectdb --include-views", "migrate contenttypes zero", "migrate sites zero", "inspectdb"]
        return "".join(manage(server, *command.split()) for command in commands)

    assert compare(inspect).count("class AuthUser(") == 1


def test_a_dump_of_postgresql_loads_and_is_dumped_unchanged(manage, compare, reference, database, tmp_path):
    dump = str(tmp_path / "shop.json")
    compare(lambda server: manage(server, "migrate"))
    manage(reference, "shell", "-c", "from shop import sample; sample.create()")
    manage(reference, "dumpdata", "shop", "--output", dump)
    manage(database, "loaddata", dump)
    # The sequence must continue after the loaded rows.
    compare(lambda server: manage(server, "shell", "-c", "print(Product.objects.create(name='next', price=1))"))
    assert "teapot" in compare(lambda server: manage(server, "dumpdata", "shop", "--indent=1"))
    manage(database, "flush", "--noinput")
    assert manage(database, "dumpdata", "shop") == "[]"
