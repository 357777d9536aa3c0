"""Request ids reveal no reply to another user or region, work for transactions, and leave binary keys alone."""

import secrets
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import redis
from canaries import files_with_canaries
from harness import Cluster, running_cluster, wait_until
from redis.exceptions import NoPermissionError

US, EU, ASIA = "us-east", "eu-west", "ap-northeast"
SCRIPT = "redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])"


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """`bank` has a primary in each region, and `people` stays in eu-west except for the field `plan`."""
    with running_cluster(tmp_path_factory.mktemp("ids"), options=("--rtt-scale", "0.1")) as cluster:
        cluster.cli("user", "set", "billing", "on >pw +@all ~bank:* ~open:*")
        cluster.cli("user", "set", "clerk", f"on >pw +@all ~bank:{US}:* ~open:runs*")
        cluster.create_table("bank", "--preset", "external", "--home", "segment(2)")
        cluster.create_table("people", "--placement", EU, "--global-fields", "plan")
        wait_until(lambda: cluster.redis(US).set(f"bank:{EU}:salary", 7777), "bank takes writes")
        yield cluster


def user(cluster: Cluster, name: str, node: str) -> redis.Redis:
    return cluster.redis(node, username=name, password="pw", single_connection_client=True)


@pytest.mark.short
@pytest.mark.parametrize("key", ["open:runs", f"bank:{US}:runs"])
def test_another_user_does_not_get_the_reply(shared: Cluster, key: str) -> None:
    request = ("WITH", "ID", "payroll", "EVAL", SCRIPT, 2, key, f"bank:{EU}:salary")
    assert user(shared, "billing", US).execute_command(*request) == "7777"
    for node in (US, ASIA):
        wait_until(lambda node=node: shared.redis(node).get(key) == "1", f"{node} has the write")
        clerk = user(shared, "clerk", node)
        with pytest.raises(NoPermissionError, match="applied already"):
            clerk.execute_command("WITH", "ID", "payroll", "INCR", key)
        assert clerk.get(f"{key}\0id\0payroll") is None
        assert user(shared, "billing", node).execute_command(*request) == "7777"
    assert shared.redis(US).get(key) == "1"


def test_a_withheld_field_does_not_cross_the_border(shared: Cluster) -> None:
    inside, outside = shared.redis(EU), shared.redis(US)
    inside.hset("people:42", mapping={"plan": "free", "address": "Dublin"})
    script = "redis.call('HSET', KEYS[1], 'plan', 'pro') return redis.call('HGET', KEYS[1], 'address')"
    assert inside.execute_command("WITH", "ID", "upgrade", "EVAL", script, 1, "people:42") == "Dublin"
    with pytest.raises(NoPermissionError, match="applied already"):
        outside.execute_command("WITH", "ID", "upgrade", "HSET", "people:42", "plan", "pro")
    assert [outside.execute_command("WITH", "ID", "own", "HSET", "people:43", "plan", "pro") for _ in range(2)] == [1, 1]


@pytest.mark.parametrize("keys", [(f"bank:{US}:a", f"bank:{EU}:b"), (f"bank:{EU}:c", f"bank:{EU}:d")])
def test_a_transaction_is_executed_once_from_any_region(shared: Cluster, keys: tuple[str, str]) -> None:
    def transfer(client: redis.Redis) -> Any:
        client.execute_command("WITH", "ID", "transfer", "MULTI")
        client.execute_command("DECRBY", keys[0], 30)
        client.execute_command("INCRBY", keys[1], 30)
        return client.execute_command("EXEC")

    assert [transfer(user(shared, "billing", node)) for node in (US, EU, ASIA)] == [[-30, 30]] * 3
    pipeline = shared.redis(EU).pipeline()
    pipeline.execute_command("WITH", "ID", "transfer", "DECRBY", keys[0], 30).incrby(keys[1], 30)
    assert pipeline.execute() == [-30, 30]
    assert shared.redis(ASIA).mget(keys) == ["-30", "30"]


@pytest.mark.parametrize("counter", ["open:visits", f"bank:{EU}:visits"])
def test_an_erasure_empties_the_replies_that_show_its_key(shared: Cluster, counter: str) -> None:
    client, person, secret = shared.redis(US), f"{counter}:ann", secrets.token_hex(8)
    client.mset({person: secret, f"{counter}:bob": "Cork"})
    of_ann, of_bob = (("WITH", "ID", key, "EVAL", SCRIPT, 2, counter, key) for key in (person, f"{counter}:bob"))
    assert [client.execute_command(*request) for request in (of_ann, of_bob)] == [secret, "Cork"]
    assert shared.json("erase", person, "--now")["state"] == "purged"
    assert files_with_canaries(shared.data, secret) == []
    with pytest.raises(redis.ResponseError, match="an erasure has removed its reply"):
        client.execute_command(*of_ann)
    assert (client.execute_command(*of_bob), client.get(counter)) == ("Cork", "2")


@pytest.mark.parametrize("table", ["open:", f"bank:{EU}:"])
def test_a_transfer_is_not_repeated_after_its_payer_was_erased(shared: Cluster, table: str) -> None:
    name = secrets.token_hex(8)
    payer, payee = table + name, table + "payee"

    def transfer(request_id: str) -> Any:
        script = "redis.call('DECRBY', KEYS[1], 30) return redis.call('INCRBY', KEYS[2], 30)"
        return user(shared, "billing", US).execute_command("WITH", "ID", request_id, "EVAL", script, 2, payer, payee)

    assert transfer("first") == 30
    assert shared.json("erase", payer, "--now")["state"] == "purged"
    assert files_with_canaries(shared.data, name) == []
    with pytest.raises(redis.ResponseError, match="an erasure has removed its reply"):
        transfer("first")
    assert shared.redis(US).mget(payer, payee) == [None, "30"] and shared.redis(US).keys("*erased*") == []
    assert transfer("second") == 60


def test_a_fetched_transaction_is_executed_once(shared: Cluster) -> None:
    for _ in range(2):
        pipeline = shared.redis(US).pipeline()
        pipeline.execute_command("WITH", "ID", "both", "HINCRBY", "people:1", "plan", 1).hincrby("people:2", "plan", 1)
        assert pipeline.execute() == [1, 1]


def test_keys_that_look_internal_work_in_every_region(shared: Cluster) -> None:
    keys = [f"bank:{EU}:bin{end}" for end in ("\0id\0x", "\0locks\0", "\0stranded\0", "\0global\0")]
    for key in keys:
        assert shared.redis(US).incr(key) == 1 and shared.redis(ASIA).get(key) == "1"
    body = {"then": [["INCR", key] for key in keys]}
    assert shared.http("POST", "/v1/transactions", body)[0] == 200 and shared.redis(US).mget(keys) == ["2"] * 4
    wait_until(lambda: sorted(shared.redis(ASIA).keys("bank:*:bin*")) == sorted(keys), "the keys are listed")
    assert shared.redis(US).set("\0locks\0", 1) and shared.redis(US).get("\0locks\0") == "1"
    assert shared.http("POST", "/v1/erasures", {"keys": keys[:1]}, node=EU)[0] < 300
    wait_until(lambda: shared.redis(US).mget(keys) == [None, "2", "2", "2"], "the key is erased")
    with pytest.raises(NoPermissionError, match="RAWKEYS"):
        user(shared, "billing", US).execute_command("WITH", "RAWKEYS", "GET", keys[0])


def test_a_binary_key_of_an_earlier_release_is_written_once_and_never_skipped_by_an_erasure(shared: Cluster) -> None:
    key, us = f"bank:{EU}:old\0id\0x", shared.redis(US)
    us.execute_command("WITH", "RAWKEYS", "SET", key, 5)
    assert (us.incr(key), shared.redis(EU).get(key)) == (6, "6")
    status, problem = shared.http("POST", "/v1/erasures", {"keys": [key]}, node=EU)
    assert status == 409 and "rename that key" in problem["detail"]
    assert (us.getdel(key), us.get(key)) == ("6", None)


@pytest.mark.parametrize("is_absent", [False, True])
def test_an_erasure_ends_if_a_replys_primary_lacks_its_table(start_cluster: Callable[..., Cluster], is_absent: bool) -> None:
    cluster = start_cluster(options=("--rtt-scale", "0.1"))
    cluster.create_table("bank", "--home", US, "--failover", "manual")
    cluster.create_table("eu", "--placement", EU)
    client = cluster.redis(EU)
    wait_until(lambda: client.set("bank:0", 1) and client.set("eu:1", "old"), "the tables take writes")
    client.execute_command("WITH", "ID", "many", "DEL", *(f"bank:{number}" for number in range(301)))
    client.execute_command("WITH", "ID", "undeclared", "EVAL", SCRIPT.replace("KEYS[2]", "'bank:x'"), 1, "bank:y")
    declared = ("WITH", "ID", "declared", "EVAL", SCRIPT, 2, "bank:z", "bank:y")
    assert client.execute_command(*declared) == "1"
    if is_absent:
        cluster.fault("kill", US)
        wait_until(lambda: cluster.run("user", "set", "ann", "on", node=EU).returncode == 0, "the catalogue has a leader")
    assert cluster.json("erase", "eu:1", "--timeout", "20s", node=EU)["state"] == "deleted"
    assert client.set("eu:1", "new", nx=True)
    assert is_absent or client.execute_command(*declared) == "1"


def test_an_erasure_empties_a_reply_whose_primary_stored_the_key_earlier(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(options=("--rtt-scale", "0.1"))
    cluster.create_table("bank", "--preset", "external", "--home", US)
    client, secret = cluster.redis(US), secrets.token_hex(8)
    wait_until(lambda: client.mset({"bank:n": 1, "eu:1": secret}), "bank takes writes")
    assert client.execute_command("WITH", "ID", "old", "EVAL", SCRIPT.replace("GET", "GETDEL"), 2, "bank:n", "eu:1") == secret
    cluster.create_table("eu", "--placement", EU)
    assert cluster.json("erase", "eu:1", "--now", "--timeout", "40s", node=EU)["state"] == "purged"
    assert files_with_canaries(cluster.data, secret) == []
