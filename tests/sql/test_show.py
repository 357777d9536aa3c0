"""The `SHOW` statements and system views that describe regions and localities."""

import pytest
from sessions import AP, EU, US, failure, value


@pytest.mark.short
def test_a_database_without_regions_has_no_localities(database):
    with database.connect() as connection:
        connection.execute('CREATE SCHEMA "A b"; CREATE TABLE "A b".t (id serial); CREATE VIEW v AS SELECT')
        connection.execute('INSERT INTO "A b".t VALUES (1), (2)')
        tables = [("A b", "t", "table", "default", 2, None), ("A b", "t_id_seq", "sequence", "default", None, None)]
        assert connection.execute('SHOW TABLES FROM "A b"').fetchall() == tables
        assert connection.execute("SHOW TABLES").fetchall() == [*tables, ("public", "v", "view", "default", None, None)]
        assert connection.execute("SHOW REGIONS FROM DATABASE").fetchall() == []
        assert connection.execute(f"SHOW SURVIVAL GOAL FROM DATABASE {database.name}").fetchall() == [(database.name, None)]
        assert failure(connection, "SHOW TABLES FROM missing") == "3F000"
        assert failure(connection, "SHOW REGIONS FROM DATABASE postgres") == "0A000"


def test_regions_and_localities_are_listed_outside_their_placement(regional, database_name):
    regional[US].alter(f'ADD SUPER REGION europe VALUES "{EU}"')
    localities = ["GLOBAL", "REGIONAL BY ROW", "REGIONAL BY ROW AS r", f'REGIONAL BY TABLE IN "{EU}"']
    with regional[US].connect() as connection:
        for number, locality in enumerate(localities):
            connection.execute(f"CREATE TABLE t{number} (r crdb_internal_region NOT NULL) LOCALITY {locality}")
        connection.execute(f"INSERT INTO t2 VALUES ('{US}'), ('{AP}')")
        assert [row[4:] for row in connection.execute("SHOW TABLES")] == list(zip([0, 0, 2, 0], localities, strict=True))
        places = connection.execute("SELECT home_regions, regions FROM lightcone_tables ORDER BY table_name").fetchall()
        assert places == [([US], None), ([AP, EU, US], None), ([AP, EU, US], None), ([EU], [EU])]
        assert value(connection, "SELECT pg_table_size('t2')") > 0
        assert [row[0] for row in connection.execute("SHOW REGIONS")] == [AP, EU, US]
        assert [row[1:3] for row in connection.execute("SHOW REGIONS FROM DATABASE")] == [(US, True), (AP, False), (EU, False)]
        assert connection.execute("SHOW SUPER REGIONS").fetchall() == [(database_name, "europe", [EU])]


def test_the_survival_goal_is_shown(regional, database_name):
    regional[US].alter("SURVIVE REGION FAILURE")
    with regional[AP].connect() as connection:
        assert connection.execute("SHOW SURVIVAL GOAL").fetchall() == [(database_name, "region")]
