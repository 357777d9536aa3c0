"""The schema after a crash."""

from databases import Database


def test_a_crash_keeps_committed_ddl_and_its_temporary_tables_are_collected(start_cluster):
    cluster = start_cluster(regions=["us-east"])
    database = Database(cluster.sql_port("us-east")).create("shop")
    before = database.connect()
    before.execute("CREATE TABLE kept AS SELECT 1 AS a; CREATE TEMP TABLE abandoned (id serial PRIMARY KEY)")
    before.execute("BEGIN; TRUNCATE kept; CREATE TABLE uncommitted ()")
    cluster.fault("kill", "us-east")
    before.close()
    cluster.fault("start", "us-east")
    with database.connect() as after:
        after.execute("CREATE TEMP TABLE fresh ()")
        names = after.execute("SELECT relname FROM pg_class WHERE oid >= 16384 ORDER BY 1").fetchall()
        assert names == [("fresh",), ("kept",)]
        assert after.execute("TABLE kept").fetchall() == [(1,)]
