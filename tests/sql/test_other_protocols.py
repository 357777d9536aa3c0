"""SQL over HTTP, and Redis hashes in SQL."""

from typing import Any

import psycopg
import pytest
from sessions import EU, US, at, create_shop, failure, value


@pytest.fixture(scope="module")
def admin(regional_cluster) -> psycopg.Connection:
    connection = create_shop(at(regional_cluster, US, "postgres"))
    connection.execute("CREATE USER ann PASSWORD 'secret'")
    connection.execute("GRANT SELECT ON t TO ann")
    return connection


def query(cluster, sql: str, database: str = "shop", **headers: str) -> Any:
    status, body = cluster.http("POST", "/v1/sql/queries", {"database": database, "sql": sql}, EU, headers)
    return body if status == 200 else status


def test_a_query_runs_as_its_caller(regional_cluster, admin):
    ann = {"Authorization": "Bearer ann:secret"}
    answer = query(regional_cluster, "SELECT user AS a, gateway_region() AS b, NULL AS c FROM t; DELETE FROM t", **ann)
    assert answer["results"] == [{"tag": "SELECT 1", "columns": list("abc"), "rows": [["ann", EU, None]], "truncated": False}]
    assert answer["error"]["code"] == query(regional_cluster, "SELECT 1", "postgres", **ann)["error"]["code"] == "42501"
    assert query(regional_cluster, "SELECT 1", Authorization="Bearer ann:wrong") == 401
    assert query(regional_cluster, "SELECT 1", "shop\0user\0default", **ann) == 400
    assert regional_cluster.http("GET", "/v1/sql/databases/shop/statements", headers=ann)[0] == 403


def test_a_query_with_an_idempotency_key_is_refused(regional_cluster, admin):
    assert query(regional_cluster, "DELETE FROM t", **{"Idempotency-Key": "once"}) == 400
    assert admin.execute("SELECT count(*) FROM t").fetchone() == (1,)


def test_results_are_bounded_and_no_session_is_left(regional_cluster, admin):
    admin.execute("CREATE TABLE big (n int)")
    [result] = query(regional_cluster, "INSERT INTO big SELECT generate_series(1, 5000) RETURNING n")["results"]
    assert (result["tag"], len(result["rows"]), result["truncated"]) == ("INSERT 0 5000", 1000, True)
    [result] = query(regional_cluster, "VALUES ('a'), (repeat('x', 5000000)), ('b')")["results"]
    assert (result["rows"], result["truncated"]) == ([["a"]], True)
    assert query(regional_cluster, "BEGIN; DELETE FROM big")["rolled_back"]
    assert admin.execute("DELETE FROM big").rowcount == 5000
    assert query(regional_cluster, "COPY t TO STDOUT")["results"][0]["rows"] == [["1\t0\n"]]
    assert query(regional_cluster, "COPY t FROM STDIN")["error"]["code"] == "57014"
    assert query(regional_cluster, "SELECT 1", "none")["error"]["code"] == "3D000"


def test_hashes_are_rows(regional_cluster, admin):
    pipeline = regional_cluster.redis(US).pipeline(transaction=False)
    for number in range(600):
        pipeline.hset(f"carts:{number}", "product", number).hset("carts:large", number, "é")
    pipeline.set("carts:text", 1).hset("cartsy:1", "a", 1).hset("binary:1", "a", b"\xff").execute()
    admin.execute("CREATE VIEW carts AS SELECT * FROM redis_hashes('carts')")
    assert value(admin, "SELECT count(*) FROM carts") == 601 and "redis_hashes" in value(admin, "SELECT pg_get_viewdef('carts')")
    assert value(admin, "SELECT value FROM carts WHERE key = 'carts:large'") == {str(it): "é" for it in range(600)}
    assert value(admin, "SELECT key FROM redis_hashes('carts') JOIN t ON id = (value->>'product')::int") == "carts:1"
    assert value(admin, "SELECT count(*) FROM redis_hashes('cart*')") == 0
    assert failure(admin, "SELECT * FROM redis_hashes('binary')") == "22021"
    admin.execute("GRANT SELECT ON carts TO ann")
    ann = at(regional_cluster, EU, user="ann").connect(password="secret")
    for rules in ("+@read ~carts:1*", f"+@read ~carts:* region:{US}", "+@read -hscan ~carts:*"):
        regional_cluster.cli("user", "set", "ann", f"clearselectors ({rules})")
        assert failure(ann, "TABLE carts") == "42501"
    regional_cluster.cli("user", "set", "ann", f"clearselectors (+@read %R~carts:* region:{EU})")
    assert value(ann, "SELECT count(*) FROM carts") == 601


def test_hashes_stay_within_their_placement(regional_cluster, admin):
    far = at(regional_cluster, EU).connect()
    for table, region in (("american", US), ("european", EU)):
        regional_cluster.create_table(table, "--placement", region)
        regional_cluster.redis(region).hset(f"{table}:1", "a", 1)
        assert failure(far, f"SELECT * FROM redis_hashes('{table}')") == "42501"
    assert value(admin, "SELECT key FROM redis_hashes('american')") == "american:1"
    far.execute("SET lightcone.read = session")
    assert value(far, "SELECT key FROM redis_hashes('european')") == "european:1"


def test_restricted_hashes_are_not_forwarded_even_within_their_placement(regional_cluster, admin):
    regional_cluster.create_table("atlantic", "--placement", f"{US},{EU}")
    regional_cluster.redis(EU).hset("atlantic:1", "a", 1)
    far, read = at(regional_cluster, EU).connect(), "SELECT key FROM redis_hashes('atlantic')"
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="SET lightcone.read = session"):
        far.execute(f"{read}; UPDATE t SET n = 0")
    far.execute("SET lightcone.read = session")
    assert value(far, read) == "atlantic:1"
