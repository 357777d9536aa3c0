"""TLS, passwords, rights and limits of SQL clients, and the separation of SQL from the other protocols."""

import hashlib
import shutil
from dataclasses import replace
from urllib.parse import quote

import pytest
from harness import wait_until
from restoring import lightcone
from sessions import (
    EU,
    NEARBY,
    US,
    at,
    create_shop,
    failure,
    refusal,
    serve_sql,
    value,
    wait_closed,
)

SCRAM = {"require_auth": "scram-sha-256"}
WRONG = "password authentication failed"


def test_a_listener_beyond_loopback_needs_tls_and_a_password(nodes):
    serve_sql(node := nodes.init(US), host="0.0.0.0")
    error = lightcone("config", "check", node.config).stderr
    assert "sql.listen" in error and "certificate_file" in error and "password_file" in error


def test_the_certificate_and_the_password_of_the_redis_listener_apply_and_are_reloaded(nodes):
    node, other = nodes.init(US), nodes.init(US)
    server, files = serve_sql(node), 'certificate_file = "sql.pem"\nkey_file = "sql.key"\npassword_file = "password"'
    node.config.write_text(node.config.read_text().replace("[resp]\n", f"[resp]\n{files}\n"))
    (node.directory / "password").touch(mode=0o600)
    for source, password, wrong in [(node, "first", "second"), (other, "second", "first")]:
        for suffix in ("pem", "key"):
            shutil.copy(source.directory / f"node.{suffix}", node.directory / f"sql.{suffix}")
        (node.directory / "password").write_text(password)
        if source is node:
            node.start()
        options = {"sslmode": "verify-ca", "sslrootcert": source.directory / "authority.pem", "password": password, **SCRAM}
        wait_until(lambda options=options: not refusal(server, **options), "the files are in use")
        assert len(value(server.connect(**options), "SELECT repeat('x', 3000000)")) == 3_000_000
        assert WRONG in refusal(server, **{**options, "password": wrong})
        assert "requires TLS" in refusal(server, sslmode="disable", password=password)


def test_a_client_can_use_tls_1_2_direct_tls_and_channel_binding(nodes):
    server, files = serve_sql(node := nodes.init(US)), 'certificate_file = "node.pem"\nkey_file = "node.key"'
    node.config.write_text(node.config.read_text().replace("[resp]\n", f"[resp]\n{files}\n"))
    node.start().cli("user", "set", "ann", "on >secret +@all ~*")
    ann, common = replace(server, user="ann"), {"sslmode": "require", "password": "secret"}
    for option in ({"ssl_max_protocol_version": "TLSv1.2"}, {"sslnegotiation": "direct"}, {"channel_binding": "require"}):
        assert refusal(ann, **common, **option) == "", option
    assert WRONG in refusal(ann, sslmode="require", password="other", channel_binding="require")


def test_each_password_of_a_user_signs_in_and_refusals_look_alike(nodes):
    server = serve_sql(node := nodes.init(US))
    ann, bob, nobody = (replace(server, user=name) for name in ("ann", "bob", "nobody"))
    node.start().cli("user", "set", "ann", "on >one +@all ~*")
    node.cli("audit", "enable")
    # SASLprep changes the ligature.
    node.redis.execute_command("ACL", "SETUSER", "ann", ">\ufb01ve")
    assert [refusal(ann, password=it, **SCRAM) for it in ("one", "\ufb01ve")] == ["", ""]
    node.cli("user", "set", "ann", "<one")
    wrong = refusal(ann, password="one", **SCRAM)
    assert WRONG in wrong and refusal(nobody, password="one", **SCRAM) == wrong.replace('"ann"', '"nobody"')
    node.cli("user", "set", "ann", "off")
    assert refusal(ann, password="\ufb01ve", **SCRAM) == wrong
    node.cli("user", "set", "bob", f"on #{hashlib.sha256(b'old').hexdigest()} +@all ~*")
    assert refusal(bob, password="old", require_auth="password") == "" and WRONG in refusal(bob, password="new")
    node.cli("user", "set", "bob", ">old")
    assert refusal(bob, password="old", **SCRAM) == ""
    wait_until(lambda: "SQL sign-in" in node.cli("audit", "log"), "the audit log has the refusals")
    assert "create database postgres" in (log := node.cli("audit", "log")) and "nobody" not in log


@pytest.mark.parametrize("node", [US, EU])
def test_rights_are_those_on_the_keys_of_the_database_in_the_region_of_the_client(start_cluster, node):
    cluster, elsewhere = start_cluster(regions=[US, EU], options=NEARBY), EU if node == US else US
    create_shop(at(cluster, US, "postgres")).close()

    def change(*arguments: str) -> None:
        cluster.cli("user", *arguments)
        wait_until(lambda: cluster.json("user", "list") == cluster.json("user", "list", node=EU), "both nodes agree")

    change("set", "ann", f"on >secret +@read ~sql@shop*:* region:{node}")
    assert "permission denied" in refusal(at(cluster, node, "postgres", "ann"), password="secret")
    assert "permission denied" in refusal(at(cluster, elsewhere, user="ann"), password="secret")
    ann = at(cluster, node, user="ann").connect(password="secret")
    assert value(ann, "SELECT n FROM t") == 0
    writes = ["UPDATE t SET n = 1", "SELECT * FROM t FOR UPDATE", "CREATE TABLE u (id int)", "CREATE DATABASE shop2"]
    assert [failure(ann, it) for it in writes] == ["42501"] * len(writes)
    assert [value(ann, f"SELECT has_table_privilege('t', '{it}')") for it in ("select", "insert")] == [True, False]
    change("set", "ann", "+@write")
    assert value(ann, "SELECT has_table_privilege('t', 'insert')")
    for statement in writes:
        ann.execute(statement)
    assert [failure(ann, it) for it in ("CREATE DATABASE other", "DROP DATABASE postgres")] == ["42501"] * 2
    ann.execute("BEGIN; UPDATE t SET n = 2")
    change(*(["set", "ann", "off"] if node == US else ["delete", "ann"]))
    wait_closed(ann)
    assert value(at(cluster, US).connect(), "SELECT n FROM t FOR UPDATE") == 1


def test_redis_and_http_clients_reach_no_row(start_cluster):
    cluster = start_cluster(regions=[US])
    client, redis = create_shop(at(cluster, US, "postgres")), cluster.redis(US)
    assert (redis.keys(), redis.dbsize(), redis.randomkey(), list(redis.scan_iter())) == ([], 0, None, [])
    schema = "sql@shop:0\0sql\0"
    assert (redis.exists(schema), redis.dump(schema), redis.delete(schema)) == (0, None, 0)
    assert redis.eval("return redis.call('DEL', KEYS[1])", 1, schema) == 0
    path = f"/v1/tables/sql@shop/records/{quote(schema.partition(':')[2])}"
    assert cluster.http("GET", path)[0] == 404
    redis.set(schema, "another key")
    assert cluster.http("GET", path)[0] == 200
    redis.flushall()
    client.close()
    cluster.fault("kill", US)
    cluster.fault("start", US)
    assert value(at(cluster, US).connect(), "SELECT count(*) FROM t WHERE id = 1") == 1


def test_connections_and_memory_are_limited(nodes):
    server = serve_sql(node := nodes.init(US), "connections_max = 2\nmemory_bytes_max = 1048576")
    node.start()
    first, second = server.connect(), server.connect()
    assert "too many clients" in refusal(server)
    assert failure(first, "SELECT array_agg(repeat('x', 1000) || n) FROM generate_series(1, 10000) n") == "53200"
    second.close()
    wait_until(lambda: not refusal(server), "a connection is free")
