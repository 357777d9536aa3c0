"""Databases whose text sorts by the rules of a language."""

from collections.abc import Iterator
from dataclasses import replace

import psycopg
import pytest
from databases import Database
from sessions import failure, value

pytestmark = pytest.mark.short

# As `LC_ALL=en_US.UTF-8 sort` has them, with glibc 2.36.
ENGLISH = ["1-1", "11", "1 2", "a", "A", "ä", "a b", "a-b", "ab", "aB", "Ab", "a c", ".b", "b", "e", "é", "f", " z"]


@pytest.fixture
def english(lightcone: Database, database_name: str) -> Iterator[psycopg.Connection]:
    with lightcone.connect() as admin:
        admin.execute(f"CREATE DATABASE {database_name} TEMPLATE template0 LOCALE 'en_US.UTF-8'")
        admin.execute(f"ALTER DATABASE {database_name} RESET ALL")
        with replace(lightcone, name=database_name).connect() as connection:
            connection.execute("CREATE TABLE t (word text PRIMARY KEY, bytes text COLLATE \"C\")")
            connection.execute("INSERT INTO t SELECT w, w FROM unnest(%s::text[]) w", [sorted(ENGLISH)])
            yield connection
        admin.execute(f"DROP DATABASE {database_name} WITH (FORCE)")


def words(connection: psycopg.Connection, query: str) -> list[str]:
    return [row[0] for row in connection.execute(query)]


def test_sorts_and_indexes_follow_the_locale_of_the_database(english):
    assert words(english, "SELECT word FROM t ORDER BY word || ''") == ENGLISH
    assert words(english, "SELECT word FROM t ORDER BY to_jsonb(word)") == ENGLISH
    assert words(english, "SELECT bytes FROM t ORDER BY bytes") == sorted(ENGLISH)
    page = "SELECT word FROM t WHERE word > 'A' ORDER BY word LIMIT 3"
    assert words(english, page) == ["ä", "a b", "a-b"]
    plan = "\n".join(words(english, f"EXPLAIN {page}"))
    assert "t_pkey" in plan and "Sort" not in plan, plan
    assert words(english, "SELECT word FROM t WHERE word LIKE 'a %' ORDER BY 1") == ["a b", "a c"]


def test_the_locale_is_reported_and_cannot_change(english, database_name):
    assert value(english, "SHOW lc_collate") == "en_US.UTF-8"
    assert value(english, f"SELECT datcollate FROM pg_database WHERE datname = '{database_name}'") == "en_US.UTF-8"
    assert failure(english, f"ALTER DATABASE {database_name} SET lc_collate = 'C'") == "55P02"
    assert failure(english, "CREATE DATABASE unknown LOCALE 'xx_YY.UTF-8'") == "42809"
    assert failure(english, "SELECT 'a' COLLATE \"C\" < 'b' COLLATE \"en_US\"") == "42P21"
