"""Transactions across three shards in three regions."""

import random
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import wait_until
from redis.crc import key_slot
from sharded import Sharded, sharded

REGIONS = ("us-east", "eu-west", "us-west")
HERE, AWAY = "us-east/s0", "eu-west/s0"
COORDINATED = "lightcone_transactions_coordinated_total"
# One test moves money out of a restricted table.
TRANSFER = "#!lua flags=copy-restricted\nredis.call('set', KEYS[1], redis.call('get', KEYS[1]) - 1) return redis.call('incr', KEYS[2])"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), REGIONS, 3) as running:
        running.create_table("bank", "--preset", "external", "--home", "us-east")
        running.create_table("spread", "--preset", "external", "--home", "segment(2)")
        yield running


def keys(cluster: Sharded, name: str, table: str = "bank") -> list[str]:
    """One key in each shard."""
    return [cluster.key(shard, f"{table}:{name}") for shard in range(3)]


def connect(cluster: Sharded, node: str = HERE) -> Callable[..., Any]:
    """Sends commands on one connection, and returns replies unparsed."""
    client = cluster.redis(node, single_connection_client=True, protocol=2)
    client.response_callbacks.clear()
    return client.execute_command


def multi(send: Callable[..., Any], *lines: str) -> Any:
    for line in ("MULTI", *lines):
        send(*line.split())
    replies = send("EXEC")
    return replies and [str(it) if isinstance(it, Exception) else it for it in replies]


SCRIPTS = {
    "strings": "MSET A 1 B 2 C 3 | INCRBY B 5; INCRBYFLOAT C 0.1; APPEND A x | INCR B; INCR B; LPUSH C wrong | MGET A B C"
    "| MSETNX A 0 B 0 | RENAME B C | COPY C B | DEL A C | EXISTS A B C",
    "expiry": "INCR B | PEXPIREAT B 4102444800000 | INCR B; SET C 1 PXAT 4102444800001 | PEXPIRETIME B; PEXPIRETIME C"
    "| RENAME B A | INCR C; GET A | PEXPIRETIME C | PERSIST C; PEXPIRETIME A | PEXPIRETIME C",
    "hashes": "HINCRBY B n 2 | HSET B f v; HPEXPIREAT B 4102444800000 FIELDS 2 f n; HSET C g 1 | HINCRBY B n 3; HDEL C g"
    "| HPEXPIRETIME B FIELDS 2 f n | EXISTS C | RENAME B C | HMGET C f n | HPEXPIRETIME C FIELDS 2 f n",
    "lists": "RPUSH B 1 2 3 | LMOVE B C LEFT RIGHT | RPUSH C 4 | LPUSH B 0; LINSERT C BEFORE 4 x; LSET B 1 y | LPUSH B z"
    "| LTRIM B 0 2; RPOPLPUSH C A | LRANGE A 0 -1; LRANGE B 0 -1; LRANGE C 0 -1",
    "sets": "SADD A 1 2; SADD B 2 3 | SUNIONSTORE C A B | SMOVE C B 1 | SINTERCARD 2 B C | SORT B STORE C | LRANGE C 0 -1",
    "scores": "ZINCRBY B 0.1 m | ZINCRBY B 0.2 m; ZADD A 5 m 1 n | ZUNIONSTORE C 2 A B | ZPOPMIN C; ZSCORE B m"
    "| ZRANGE C 0 -1 WITHSCORES",
    "streams": "XADD B 1-1 f v | XADD B 1-* f w; XADD C 5-5 g x | XTRIM B MAXLEN 1; XDEL C 5-5 | XADD C 5-* g y"
    "| XREAD STREAMS B C 0 0",
    "bits": "SETBIT B 1 1 | SETBIT B 7 1; SETBIT A 6 1 | BITOP OR C A B | GET C | DEL A B C | PFADD A 1 2; PFADD B 2 3"
    "| PFMERGE C A B | PFCOUNT C",
    "large-hash": "HSET B PAIRS | HINCRBY B 77 1; HMGET B 5 2999 none; HDEL B 9; GET A | HLEN B | RENAME B C | HGET C 77"
    "| DEL A C | HLEN C",
    "large-list": "RPUSH B PAIRS | RPUSH B r; LPUSH B l; LINDEX B 3000; RPOP B 40; GET A | LTRIM B 700 -700; GET A"
    "| LRANGE B 0 -1",
    "large-scores": "ZADD B PAIRS | ZINCRBY B 9000 1500; ZPOPMAX B 2; ZRANK B 2000; GET A | ZRANGESTORE C B 1000 1900"
    "| ZRANGE C 0 -1 | SET B x; GET A | GET B",
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_commands_have_the_same_results_as_in_one_slot(cluster: Sharded, name: str) -> None:
    def results(names: list[str]) -> str:
        send, found = connect(cluster), []
        words = dict(zip("ABC", names, strict=True), PAIRS=" ".join(f"{n} {n}" for n in range(3000)))
        for step in SCRIPTS[name].split("|"):
            lines = [" ".join(words.get(word, word) for word in line.split()) for line in step.split(";")]
            found.append(multi(send, *lines) if len(lines) > 1 else send(*lines[0].split()))
        return str(found).replace(names[1], "B").replace(names[2], "C")

    assert results(keys(cluster, name)) == results([f"bank:{{{name}}}{n}" for n in range(3)])


@pytest.mark.parametrize("node", [HERE, AWAY])
def test_watch_notices_a_change_in_any_shard_but_not_its_own_last_transaction(cluster: Sharded, node: str) -> None:
    send, other, (a, b, c) = connect(cluster, node), connect(cluster), keys(cluster, f"watch-{node}")
    for changed in (a, b, c):
        assert (send("WATCH", b), send("WATCH", a, c)) == ("OK", "OK")
        assert (other("SET", changed, 1), other("DEL", changed)) == ("OK", 1)
        assert multi(send, f"INCR {a}", f"INCR {b}") is None
    send("MSET", a, 0, b, 0, c, 0)
    for number in range(1, 6):
        send("WATCH", a, b, c)
        assert multi(send, f"INCR {b}", f"INCR {c}") == [number, number]


def test_a_request_id_works_from_any_shard_and_over_http(cluster: Sharded) -> None:
    a, b, c = keys(cluster, "once")
    connect(cluster)("MSET", a, 0, b, 10, c, 0)
    body = {"compare": [{"key": b, "at_least": 5}], "then": [["DECRBY", b, 5], ["INCRBY", a, 5]]}
    for node in (HERE, "eu-west/s1", "us-west/s2"):
        assert connect(cluster, node)("WITH", "ID", "first", "EVAL", TRANSFER, 2, b, c) == 1
        answer = cluster.http("POST", "/v1/transactions", body, node, {"Idempotency-Key": "second"})
        assert answer == (200, {"succeeded": True, "replies": [4, 5]})
    assert cluster.http("POST", "/v1/transactions", body)[1]["succeeded"] is False
    assert cluster.http("POST", "/v1/transactions", {"then": [["INCR", a], ["INCR", b], ["LPOP", c]]})[0] >= 400
    assert connect(cluster)("MGET", a, b, c) == ["5", "4", "1"]


def test_a_pipeline_keeps_its_order_and_weaker_reads_see_its_writes(cluster: Sharded) -> None:
    (a, b, _), pipeline = keys(cluster, "order"), cluster.redis(AWAY).pipeline(transaction=False)
    levels = ["session", "quorum(2)", "strong"] * 3
    for number, level in enumerate(levels):
        pipeline.set(b, "early").mset({a: number, b: number}).execute_command("WITH", "READ", level, "GET", b)
    assert pipeline.execute()[2::3] == [str(number) for number in range(len(levels))]


def test_what_cannot_span_shards_is_refused_and_writes_nothing(cluster: Sharded) -> None:
    send, (a, b, c) = connect(cluster), keys(cluster, "refused")
    for words, reason in [
        (("MSET", a, 1, "plain", 1), "table default does not support"),
        (("BLMOVE", a, b, "LEFT", "LEFT", 1), "cannot block"),
        (("SORT", a, "BY", "bank:w*"), "SORT cannot"),
        (("EVAL", f"return redis.call('incr', '{c}')", 2, a, b), "declares"),
        (("MSET", a, 1, "spread:nowhere:1", 1), "has no home"),
        (("MSET", *(word for n in range(4097) for word in (f"{a}:{n}", 1))), "at most 4096 keys"),
    ]:
        with pytest.raises(redis.ResponseError, match=reason):
            send(*words)
    assert send("EXISTS", a, b, c, "plain") == 0


@contextmanager
def bank(cluster: Sharded, accounts: list[str], nodes: list[str]) -> Iterator[Callable[[], None]]:
    """Transfers and audits from these nodes. Yields a function that waits until every client has made progress."""
    cluster.redis(nodes[0]).mset(dict.fromkeys(accounts, 0))
    stop, done = threading.Event(), Counter[str]()

    def run(node: str) -> Counter[str]:
        client, balances, choice = cluster.redis(node), Counter[str](), random.Random(node)

        def retried(*words: object) -> Any:
            for _ in range(300):
                with suppress(redis.ResponseError):
                    return client.execute_command(*words)
                threading.Event().wait(0.1)
            return client.execute_command(*words)

        for number in count():
            if stop.is_set():
                break
            payer, payee = choice.sample(accounts, 2)
            retried("WITH", "ID", f"{node}{number}", "EVAL", TRANSFER, 2, payer, payee)
            balances.update({payer: -1, payee: 1})
            assert sum(map(int, retried("MGET", *accounts))) == 0
            done[node] += 1
        return balances

    def progress() -> None:
        before = done.copy()
        wait_until(
            lambda: any(it.done() for it in clients) or all(done[node] >= before[node] + 5 for node in nodes),
            "every client makes transfers",
        )

    with ThreadPoolExecutor(len(nodes)) as pool:
        clients = [pool.submit(run, node) for node in nodes]
        try:
            progress()
            yield progress
            progress()
        finally:
            stop.set()
    expected = [str(sum(it.result()[account] for it in clients)) for account in accounts]
    assert cluster.redis(nodes[0]).mget(accounts) == expected
    wait_until(lambda: not any(cluster.metric("lightcone_locked_keys", it) for it in cluster.nodes), "no lock stays")


def test_many_keys_and_large_values(cluster: Sharded) -> None:
    client, values = cluster.redis(HERE), {f"bank:many{n}": str(n) for n in range(4096)}
    assert client.mset(values) and client.mget(list(values)) == list(values.values())
    assert client.delete(*values) == len(values)
    _, b, c = keys(cluster, "big")
    assert client.set(b, "x" * 7_000_000) and client.rename(b, c)
    assert (client.strlen(b), client.strlen(c), client.delete(c)) == (0, 7_000_000, 1)


def test_json_documents_take_part(cluster: Sharded) -> None:
    send, (a, b, c) = connect(cluster), keys(cluster, "json")
    assert multi(send, f"JSON.SET {b} $ [1,[2]]", f"JSON.SET {c} $ [5,6]") == ["OK", "OK"]
    changes = (f"JSON.NUMINCRBY {b} $[0] 4", f"JSON.ARRAPPEND {b} $[1] 3", f"JSON.DEL {c} $[0]")
    assert multi(send, *changes) == ["[5]", [2], 1]
    assert send("RENAME", c, a) == "OK"
    assert [connect(cluster, AWAY)("JSON.GET", key) for key in (a, b, c)] == ["[6]", "[5,[2,3]]", None]


@contextmanager
def increments(cluster: Sharded, counters: list[str]) -> Iterator[None]:
    """A client of each shard increments all counters in one transaction, again and again, whatever the reply."""
    stop, script = threading.Event(), "for _, key in ipairs(KEYS) do redis.call('incr', key) end"

    def run(node: str) -> None:
        client = cluster.redis(node)
        while not stop.wait(0.002):
            with suppress(redis.ResponseError):
                client.eval(script, len(counters), *counters)

    with ThreadPoolExecutor(3) as pool:
        clients = [pool.submit(run, f"us-east/s{shard}") for shard in range(3)]
        try:
            wait_until(lambda: int(cluster.redis(HERE).get(counters[0]) or 0) >= 10, "transactions commit")
            yield
        finally:
            stop.set()
    for client in clients:
        client.result()
    wait_until(lambda: not any(cluster.metric("lightcone_locked_keys", it) for it in cluster.nodes), "no lock stays")


def test_a_key_is_erased_during_transactions(cluster: Sharded) -> None:
    client, (a, b, c) = cluster.redis(HERE), keys(cluster, "erased")
    client.set(b, 10**12)
    with increments(cluster, [a, b, c]):
        assert cluster.json("erase", b, "--now")["state"] == "purged"
    first, erased, last = (int(it or 0) for it in client.mget(a, b, c))
    assert erased < first == last


@pytest.mark.parametrize(
    ("table", "change"), [("former", "--writers any --failover manual"), ("named", "--home segment(2)")]
)
def test_a_table_loses_its_home_during_transactions(cluster: Sharded, table: str, change: str) -> None:
    cluster.create_table(table, "--home", "us-east", "--ack", "majority", "--failover", "auto")
    counters = keys(cluster, "us-east:n", table)
    with increments(cluster, counters):
        cluster.cli("table", "alter", table, *change.split())
    wait_until(lambda: len(set(cluster.redis(HERE).mget(counters))) == 1, "every transaction is whole")


def test_every_transfer_counts_once_while_keys_change_their_table(tmp_path: Path) -> None:
    dials = ("--home", "us-east", "--ack", "majority", "--failover", "auto", "--read", "strong")
    with sharded(tmp_path, REGIONS, 2) as cluster:
        cluster.cli("table", "alter", "default", *dials)
        accounts = [cluster.key(shard, prefix) for shard in (0, 1) for prefix in ("inner:", "outer:")]
        with bank(cluster, accounts, [HERE, "us-east/s1", AWAY]) as progress:
            for change in [("create", "inner", *dials), ("drop", "inner")] * 3:
                cluster.cli("table", *change)
                progress()


def test_every_transfer_counts_once_while_hash_tags_take_keys_from_the_default_table(tmp_path: Path) -> None:
    dials, tables = ("--home", "us-east", "--ack", "majority", "--failover", "auto", "--read", "strong"), "abcd"
    with sharded(tmp_path, REGIONS, 2) as cluster:
        cluster.cli("table", "alter", "default", *dials)
        for table in tables:
            cluster.create_table(table, *dials, "--hash-tags", "off")
        # Each shard has two of these tags.
        with bank(cluster, [f"{{{table}}}:1" for table in tables], [HERE, "us-east/s1", AWAY]) as progress:
            for table in tables:
                cluster.cli("table", "alter", table, "--hash-tags", "on")
                progress()


def test_a_placement_excludes_the_home_of_keys_during_transactions(cluster: Sharded) -> None:
    cluster.create_table("narrowed", "--home", "segment(2)", "--ack", "regions(2)", "--failover", "auto")
    counters = [cluster.key(shard, f"narrowed:{home}:") for shard, home in enumerate(["us-east", "eu-west", "eu-west"])]
    with increments(cluster, counters):
        cluster.cli("table", "alter", "narrowed", "--placement", "us-east,us-west")
    wait_until(lambda: len(set(cluster.redis(HERE).mget(counters))) == 1, "every transaction is whole")


def test_a_read_lease_serves_no_old_value_after_a_later_write_in_another_shard(cluster: Sharded) -> None:
    cluster.create_table("leased", "--preset", "global", "--home", "us-east")
    read, written = cluster.key(1, "bank:before-lease"), cluster.key(0, "leased:")
    first, second, holder = connect(cluster), connect(cluster, "us-east/s1"), connect(cluster, AWAY)
    assert (first("SET", written, "old"), second("SET", read, "old")) == ("OK", "OK")
    assert {holder("GET", written) for _ in range(20)} == {"old"}
    executed = cluster.metric(COORDINATED, HERE)
    with ThreadPoolExecutor(1) as pool:
        cluster.fault("cut", "eu-west")
        try:
            transaction = pool.submit(multi, first, f"GET {read}", f"SET {written} new")
            wait_until(lambda: cluster.metric(COORDINATED, HERE) != executed, "the transaction is executed")
            second("SET", read, "new")
            with suppress(redis.ResponseError):
                assert holder("GET", written) == "new"
        finally:
            cluster.fault("heal")
    assert transaction.result() == ["old", "OK"]
    cluster.wait_ready()


def test_a_restricted_table_and_a_limited_user_take_part(cluster: Sharded) -> None:
    dials = ("--home", "us-east", "--ack", "regions(2)", "--failover", "auto", "--placement", "us-east,us-west")
    cluster.create_table("us", *dials)
    narrow, wide = cluster.key(1, "us:"), cluster.key(2, "spread:eu-west:placed")
    with bank(cluster, [narrow, wide], [HERE, "us-west/s2"]), pytest.raises(redis.ResponseError, match="placement"):
        connect(cluster, AWAY)("MSET", narrow, 1, wide, 1)
    send = connect(cluster)
    send("ACL", "SETUSER", "teller", "on", ">a-long-password", "+@all", "~us:*")
    send("AUTH", "teller", "a-long-password")
    assert send("EVAL", TRANSFER, 2, narrow, cluster.key(2, "us:")) == 1
    with pytest.raises(redis.exceptions.NoPermissionError):
        send("MSET", narrow, 1, wide, 1)


def test_every_transfer_counts_once_while_a_primary_fails(cluster: Sharded) -> None:
    with bank(cluster, keys(cluster, "account"), [AWAY, "eu-west/s1", "us-east/s2"]) as progress:
        cluster.fault("kill", "us-east/s1")
        progress()
        cluster.fault("start", "us-east/s1")
        cluster.wait_ready()


def test_every_transfer_counts_once_while_a_region_is_cut_off_and_homes_move(cluster: Sharded) -> None:
    accounts = [key for region in REGIONS for key in keys(cluster, f"{region}:", "spread")] + keys(cluster, "cut")
    with bank(cluster, accounts, [AWAY, "us-west/s1", "us-west/s2"]) as progress:
        cluster.fault("cut", "us-east")
        progress()
        cluster.fault("heal")
        progress()
        cluster.cli("home", "move", "bank", "--to", "us-west")


def test_transactions_bypass_a_primary_that_is_cut_off_from_its_own_shard(tmp_path: Path) -> None:
    with sharded(tmp_path, REGIONS, 2) as cluster:
        cluster.create_table("bank", "--preset", "external", "--home", "us-east")
        with bank(cluster, [cluster.key(shard, "bank:") for shard in (0, 1)], [HERE, AWAY, "eu-west/s1"]) as progress:
            for peer in ("eu-west/s1", "us-west/s1"):
                cluster.fault("cut", "us-east/s1", peer)
            try:
                progress()
            finally:
                cluster.fault("heal")


def test_every_transfer_counts_once_while_slots_move(cluster: Sharded) -> None:
    with bank(cluster, keys(cluster, "moved"), [HERE, "eu-west/s1", "us-west/s2"]) as progress:
        slot = key_slot(cluster.key(1, "bank:moved").encode())
        for shard in ("2", "1"):
            cluster.cli("shard", "move", "--slots", f"{slot}-{slot}", "--to", shard)
            progress()


def test_the_audit_log_counts_a_transaction_whichever_shard_runs_it(tmp_path: Path) -> None:
    with sharded(tmp_path, REGIONS, 2) as cluster:
        cluster.cli("audit", "enable")
        cluster.create_table("people", "--preset", "external", "--placement", ",".join(REGIONS), "--home", "us-east")
        here, there = (cluster.key(shard, "people:ann") for shard in range(2))
        users = {"here": (here, here), "there": (there, there), "across": (here, there)}
        for user in users:
            cluster.cli("user", "set", user, "on >pw +@all ~people:*")
        wait_until(lambda: cluster.redis(HERE).mset({here: 0, there: 0}), "both shards have a primary")
        for user, (written, read) in users.items():
            client = cluster.redis(HERE, username=user, password="pw")
            assert client.pipeline().set(written, 1).get(read).execute() == [True, "1"]
        for shard, expected in (("0", users), ("1", ["there"])):
            access = cluster.json("audit", "report", "--shard", shard)["access"]
            counts = {it["user"]: (it["reads"], it["writes"]) for it in access if it["user"] in users}
            assert counts == dict.fromkeys(expected, (1, 1))
