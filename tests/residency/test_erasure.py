"""`lightcone erase`: no file of any node keeps an erased key, and no restore brings it back."""

import json
import secrets
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Any

import pytest
import redis
from canaries import files_with_canaries
from harness import Cluster, wait_until
from restoring import Nodes, lightcone, moment, utc, wait_agreeing

FAST = ("--rtt-scale", "0.1")


def unique() -> str:
    """A string that block compression leaves as it is."""
    return secrets.token_hex(6)


def erasure(cluster: Cluster, name: str, node: str | None = None) -> Any:
    return cluster.http("GET", f"/v1/erasures/{name}", node=node)[1]


def wait_state(cluster: Cluster, name: str, state: str) -> None:
    wait_until(lambda: erasure(cluster, name).get("state") == state, f"the erasure is {state}", timeout_s=90)


def states(cluster: Cluster, name: str) -> dict[str, str]:
    return {node["region"]: node["state"] for node in erasure(cluster, name)["nodes"]}


def test_records_journals_ledgers_and_stranded_writes_lose_the_keys(
    start_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = start_cluster(options=FAST)
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.create_table("orders", "--home", "eu-west", "--failover", "manual")
    name, secret, kept = unique(), unique(), unique()
    keys = [f"{kind}:{name}" for kind in ("string", "hash", "list", "zset", "stream", "expired", "deleted", "orders")]
    wait_until(lambda: us.execute_command("WITH", "ID", "first", "SET", keys[7], secret, "GET") is None, "orders has a primary")
    us.hset(keys[1], mapping={secret: secret})
    us.hincrby(keys[1], "visits")
    us.rpush(keys[2], *[secret] * 3000)
    us.zadd(keys[3], {secret: 1})
    us.xadd(keys[4], {secret: secret})
    us.set(keys[5], secret, px=1)
    us.mset({keys[6]: secret, "kept": kept})
    cluster.wait_converged()
    for region in cluster.regions:
        # A backup moves the rows into the record store's files.
        cluster.cli("backup", "--region", region, "--to", str(tmp_path / region), node=region)
    us.delete(keys[6])
    cluster.fault("cut", "eu-west")
    eu.mset({keys[7]: secret, "orders:other": kept})
    eu.set(keys[7], secret)
    for client in (eu, us):
        client.mset({keys[0]: secret + str(client), "conflict": kept + str(client)})
    wait_until(lambda: cluster.run("home", "take", "orders", "--to", "us-east", "--accept-loss").returncode == 0, "a failover")
    cluster.fault("heal")
    for route in ("/v1/conflicts", "/v1/stranded-writes"):
        wait_until(lambda route=route: secret in str(cluster.http("GET", route)), f"{route} has the secret")
    cluster.wait_converged()
    size = us.dbsize()

    done = cluster.json("erase", *keys, node="ap-northeast")
    assert (done["state"], done["tables"], done["keys"]) == ("deleted", ["default", "orders"], 8)
    assert us.dbsize() == size - 6, "six records; the request id stays, and the list of erased keys does not count"
    with pytest.raises(redis.ResponseError, match="an erasure has removed its reply"):
        us.execute_command("WITH", "ID", "first", "SET", keys[7], secret, "GET")
    for node in cluster.nodes:
        assert cluster.redis(node).exists(*keys) == 0
        for route in ("/v1/conflicts", "/v1/stranded-writes"):
            text = str(cluster.http("GET", route, node=node))
            assert name not in text and secret not in text and kept in text, text
        assert {path.suffix for path in files_with_canaries(cluster.directory(node), secret)} == {".journal", ""}
    assert "the purge is due at" in cluster.cli("erase", "status", done["id"])

    assert "purged" in cluster.cli("erase", "purge")
    assert files_with_canaries(cluster.data, secret) + files_with_canaries(cluster.data, name) == []
    cluster.fault("kill", "eu-west")
    cluster.fault("start", "eu-west")
    cluster.wait_converged()
    assert eu.get("kept") == kept and eu.set(keys[0], "new")
    assert [cluster.http("GET", "/status", node=node)[1]["counters"]["alarms"] for node in cluster.nodes] == [0] * 3


@pytest.mark.short
def test_an_isolated_region_keeps_it_pending_and_its_writes_are_erased_too(start_cluster: Callable[..., Cluster]) -> None:
    cluster, secret = start_cluster(options=FAST), unique()
    us, asia = cluster.redis("us-east"), cluster.redis("ap-northeast")
    us.hset("user:7", "name", secret)
    cluster.wait_converged()
    cluster.fault("cut", "ap-northeast")
    asia.hset("user:7", "address", secret)
    refused = cluster.run("erase", "user:7", node="ap-northeast")
    assert refused.returncode == 1 and "nothing was erased" in refused.stderr and asia.hlen("user:7") == 2

    pending = cluster.run("erase", "user:7", "--now", "--timeout", "3s", "--json")
    assert pending.returncode == 1 and "ap-northeast unreachable" in pending.stderr
    name = json.loads(pending.stdout)["id"]
    expected = {"us-east": "waiting", "eu-west": "waiting", "ap-northeast": "unreachable"}
    wait_until(lambda: states(cluster, name) == expected, "the others wait")
    cluster.fault("kill", "eu-west")
    cluster.fault("start", "eu-west")
    for region in ("us-east", "eu-west"):
        client = cluster.redis(region)
        wait_until(lambda client=client: client.set("other", 1), f"{region} accepts writes")
        assert client.exists("user:7") == 0
        for words in (
            ["HSET", "user:7", "a", secret],
            ["COPY", "other", "user:7"],
            ["EVAL", "redis.call('INCR', 'user:7')", 0],
        ):
            with pytest.raises(redis.ResponseError, match="is being erased"):
                client.execute_command(*words)

    cluster.fault("heal")
    wait_state(cluster, name, "purged")
    assert files_with_canaries(cluster.data, secret) == []
    assert us.exists("user:7") == 0 and us.hset("user:7", "name", "new") == 1


def test_writers_in_every_node_cannot_keep_a_value_alive(start_cluster: Callable[..., Cluster]) -> None:
    cluster, secret, stop = start_cluster(options=FAST, nodes_per_region=2), unique(), Event()
    cluster.create_table("money", "--writers", "consensus")
    cluster.create_table("local", "--placement", "eu-west,us-east", "--merge", "siblings")
    keys = ["any:1", "money:1", "local:1"]
    for key in keys:
        wait_until(lambda key=key: cluster.redis("us-east").set(key, secret), f"{key} is written")

    def append(node: str) -> None:
        client = cluster.redis(node)
        while not stop.wait(0.02):
            for key in keys:
                try:
                    client.append(key, ".")
                except redis.ResponseError:
                    pass

    with ThreadPoolExecutor(len(cluster.nodes)) as pool:
        writers = [pool.submit(append, node) for node in cluster.nodes]
        try:
            assert cluster.json("erase", *keys, "--now", "--timeout", "100s", node="eu-west/2")["state"] == "purged"
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    assert files_with_canaries(cluster.data, secret) == []


def test_a_lost_region_is_named_once_it_is_removed(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(options=FAST)
    cluster.redis("ap-northeast").execute_command("WITH", "ACK", "all", "SET", "user:7", "ann")
    cluster.fault("kill", "ap-northeast")
    name = json.loads(wait_until(lambda: cluster.run("erase", "user:7", "--now", "--no-wait", "--json").stdout, "a start"))[
        "id"
    ]
    wait_until(lambda: cluster.run("region", "remove", "ap-northeast").returncode == 0, "the region is removed", timeout_s=90)
    wait_state(cluster, name, "purged")
    assert states(cluster, name) == {"us-east": "purged", "eu-west": "purged", "ap-northeast": "removed"}


def test_bad_requests_erase_nothing_and_repeat_no_key(start_cluster: Callable[..., Cluster]) -> None:
    cluster, name = start_cluster(options=FAST), unique()
    cluster.create_table("people", "--placement", "eu-west")
    cluster.redis("us-east").set("open", 1)
    for keys, status, problem in (
        (["open", f"people:{name}"], 409, "eu-west"),
        ([], 400, "1 to 1000 keys"),
        (["open"] * 1001, 400, "1 to 1000 keys"),
        (["open", {"base64": name + "!"}], 400, "key number 2 is not valid base64"),
        (["open", name * 2000], 400, "longer than any key"),
    ):
        answer = cluster.http("POST", "/v1/erasures", {"keys": keys})
        assert answer[0] == status and problem in answer[1]["detail"] and name not in str(answer), answer
    assert "no such directory" in cluster.run("erase", "open", "--backups", "/nowhere").stderr
    assert "no such erasure" in cluster.run("erase", "status", "17").stderr
    assert all(it["keys"] == 0 for it in cluster.json("erase", "status")["erasures"]) and cluster.redis("us-east").get("open") == "1"

    cluster.redis("eu-west").set(b"people:\xff", 1)
    started = cluster.http("POST", "/v1/erasures", {"keys": [{"base64": "cGVvcGxlOv8="}], "purge_now": True}, node="eu-west")[1]
    wait_state(cluster, started["id"], "purged")
    assert cluster.redis("eu-west").exists(b"people:\xff") == 0
    assert [len(cluster.json("erase", "export", node=node)["erased"]) for node in cluster.nodes] == [0, 1, 0]


def test_a_restore_of_a_backup_leaves_out_erased_keys_but_not_their_new_values(nodes: Nodes, tmp_path: Path) -> None:
    node, backups, secret = nodes.init("us-east").start(), tmp_path / "backups", unique()
    backup = ("backup", "--region", "us-east", "--to", backups)
    node.redis.mset({"ann": secret, "bob": secret, "kept": 1})
    node.cli(*backup)
    shutil.copytree(backups, tmp_path / "copy")
    done = json.loads(node.cli("erase", "ann", "--backups", backups, "--json"))
    assert done["backups"] == [{"place": str(backups), "is_listed": True, "readable": ["0001"]}]
    node.redis.set("ann", "new")
    second = json.loads(node.cli("erase", "bob", "--json"))["id"]
    assert "would bring the keys back" in node.cli("erase", "status", second, "--backups", backups)
    assert json.loads(node.cli(*backup, "--incremental", "--json"))["kind"] == "increment"
    assert "still readable: 0001, 0002; restores leave" in node.cli("erase", "status", second, "--backups", backups)

    new = nodes.init("us-east")
    assert "erased" not in new.restore("--from", backups) and files_with_canaries(new.data, secret) == []
    assert new.start().redis.mget("ann", "bob", "kept") == ["new", None, "1"]

    old = nodes.init("us-east")
    assert old.restore("--from", backups / "0001")["erased"] == 2 and files_with_canaries(old.data, secret) == []
    assert old.start().redis.keys() == ["kept"]
    wait_until(lambda: not (old.data / "restored-erasures").exists(), "the restored node has the list")
    old.redis.set("bob", "again")
    old.cli("backup", "--region", "us-east", "--to", tmp_path / "later")
    again = nodes.init("us-east")
    again.restore("--from", tmp_path / "later", "--erasures", backups / "erasures.json")
    assert again.start().redis.mget("ann", "bob") == [None, "again"]

    exported, other = tmp_path / "list.json", nodes.init("us-east")
    exported.write_text(node.cli("erase", "export")[:-9])
    assert "is not a list of erased keys" in other.refuses_restore("--from", tmp_path / "copy", "--erasures", exported)
    exported.write_text(old.cli("erase", "export"))
    assert other.restore("--from", tmp_path / "copy", "--erasures", exported)["erased"] == 2

    node.cli("erase", "purge")
    assert json.loads(node.cli(*backup, "--incremental", "--json"))["kind"] == "full"
    for name in ("0001", "0002"):
        shutil.rmtree(backups / name)
    assert "no readable backup" in node.cli("erase", "status", second, "--backups", backups)
    assert files_with_canaries(backups, secret) == []


def test_a_restore_to_an_earlier_time_leaves_out_erased_keys(nodes: Nodes, tmp_path: Path) -> None:
    archive, secret = tmp_path / "archive", unique()
    archive.mkdir()
    node = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    node.wait_archived(1)
    node.redis.mset({"ann": secret, "kept": 1})
    before = moment()
    done = json.loads(node.cli("erase", "ann", "--now", "--backups", archive, "--json"))
    assert done["backups"][0]["is_listed"] and len(done["backups"][0]["readable"]) == 1
    node.redis.set("ann", "new")
    node.stop()
    for options, expected in ((("--to-time", utc(before)), None), ((), "new")):
        new = nodes.init("us-east")
        new.restore("--from", archive, *options)
        assert files_with_canaries(new.data, secret) == []
        assert new.start().redis.mget("ann", "kept") == [expected, "1"]
    # A node that joins after the purge cannot get the old entries, and copies the records instead.
    wait_agreeing(node.start(), joined := nodes.join(node, "eu-west").start())
    assert joined.redis.get("ann") == "new" and lightcone("erase", "export", "--at", joined.url).stdout == node.cli(
        "erase", "export"
    )


def test_an_export_of_stranded_writes_leaves_out_erased_values_before_the_purge(nodes: Nodes) -> None:
    node, secret = nodes.init("us-east").start(), unique()
    node.redis.mset({"ann": secret, "bob": "kept"})
    assert secret in node.cli("stranded", "export")
    node.cli("erase", "ann")
    node.redis.set("ann", "written again")
    exported = node.cli("stranded", "export")
    assert secret not in exported and "kept" in exported and "written again" in exported


def test_a_purge_says_what_it_waits_for(nodes: Nodes) -> None:
    node = nodes.init("us-east")
    settings = node.config.read_text()
    node.config.write_text(f"{settings}\n[storage]\njournal_truncate = false\n")
    node.start().redis.set("ann", secret := unique())
    pending = lightcone("erase", "ann", "--now", "--timeout", "3s", "--at", node.url)
    assert pending.returncode == 1
    purge = ("erase", "purge", "--timeout", "1s", "--at", node.url)
    wait_until(lambda: "journal_truncate" in lightcone(*purge).stderr, "the purge names the setting")
    node.stop(is_crash=True)
    node.config.write_text(settings)
    assert "purged" in node.start().cli("erase", "purge") and files_with_canaries(node.directory, secret) == []


def test_an_erasure_finishes_on_a_nearly_full_disk(nodes: Nodes) -> None:
    node = nodes.init("us-east").start()
    node.redis.set("ann", secret := unique())
    node.stop()
    reserve = shutil.disk_usage(node.directory).total
    node.config.write_text(f"{node.config.read_text()}\n[storage]\ndisk_reserve_bytes = {reserve}\n")
    node.spawn()
    wait_until(lambda: "nearly full" in node.get("/status")["trouble"], "the node has measured its disk")
    with pytest.raises(redis.ResponseError, match="DISKFULL"):
        node.redis.set("bob", "refused")
    assert "purged" in node.cli("erase", "ann", "--now")
    assert node.redis.get("ann") is None and files_with_canaries(node.directory, secret) == []


def test_the_list_outlives_its_table_and_every_flush(nodes: Nodes, tmp_path: Path) -> None:
    node, backups = nodes.init("us-east").start(), tmp_path / "backups"
    backup = ("backup", "--region", "us-east", "--to", backups)
    node.cli("table", "create", "users")
    node.redis.mset({"users:ann": "Dublin", "users:bob": "Cork"})
    node.cli(*backup)
    node.cli("erase", "users:ann")
    listed = node.cli("erase", "export")
    node.cli("table", "drop", "users")
    assert (node.cli("erase", "export"), node.redis.dbsize()) == (listed, 1)
    for flush in (node.redis.flushall, node.redis.flushdb):
        flush()
        assert (node.cli("erase", "export"), node.redis.dbsize()) == (listed, 0)
    node.redis.set("users:ann", "new")
    node.cli(*backup)
    for name, expected in (("0001", [None, "Cork"]), ("0002", ["new", None])):
        new = nodes.init("us-east")
        new.restore("--from", backups / name)
        assert new.start().redis.mget("users:ann", "users:bob") == expected
        wait_until(lambda new=new: new.cli("erase", "export") == listed, "the restored cluster has the list")


def test_an_officer_erases_a_spreadsheets_keys_from_the_backups_below_a_directory(nodes: Nodes, tmp_path: Path) -> None:
    node, backups = nodes.init("us-east").start(), tmp_path / "backups" / "a/b/c/d/e/f/2027" / "us-east"
    node.redis.mset({"ann": "Dublin", "bob": "Cork"})
    node.cli("backup", "--region", "us-east", "--to", backups)
    (backups.parent / "loop").symlink_to(tmp_path / "backups")
    node.cli("user", "set", "officer", "on >one right:erase")
    (token := tmp_path / "token").write_text("officer:one\n")
    token.chmod(0o600)
    (keys := tmp_path / "keys.csv").write_text("\ufeffann\r\nnobody\r\n")
    erase = ("erase", "--keys-from", keys, "--token-file", token, "--at", node.url, "--backups")

    (tmp_path / "other" / "photos").mkdir(parents=True)
    refused = lightcone(*erase, tmp_path / "other")
    assert refused.returncode != 0 and "no backups or archives" in refused.stderr and node.redis.get("ann") == "Dublin"
    assert "--config" in lightcone(*erase, "s3://shop/archive").stderr

    done = lightcone(*erase, tmp_path / "backups", "--json")
    assert done.returncode == 0 and "1 of the 2 keys had no record" in done.stderr, done.stderr
    shown = json.loads(done.stdout)
    assert (shown["found"], shown["backups"]) == (1, [{"place": str(backups), "is_listed": True, "readable": ["0001"]}])
    assert "nothing was examined" in node.cli("erase", "status", shown["id"], "--backups", tmp_path / "other" / "photos")
    new = nodes.init("us-east")
    new.restore("--from", backups)
    assert new.start().redis.mget("ann", "bob") == [None, "Cork"]


@pytest.mark.parametrize("narrowing", ["from everywhere", "from two regions", "global fields", "new table"])
def test_the_archive_of_a_former_region_does_not_bring_a_key_back(nodes: Nodes, tmp_path: Path, narrowing: str) -> None:
    archive, secret = tmp_path / "archive", unique()
    archive.mkdir()
    eu = nodes.init("eu-west").start()
    us = nodes.join(eu, "us-east").archive_to(url=archive, location="us-east").start()
    created, changed = {
        "from everywhere": (["--placement", "everywhere"], ["alter", "users", "--placement", "eu-west"]),
        "from two regions": (["--placement", "eu-west,us-east"], ["alter", "users", "--placement", "eu-west"]),
        "global fields": (["--placement", "eu-west", "--global-fields", "plan"], ["alter", "users", "--global-fields", "none"]),
        "new table": ([], ["create", "users", "--placement", "eu-west"]),
    }[narrowing]
    # The hashes must not reach a region that never stored the table, so the operator takes them to the archive.
    options = ["--backups", archive] if narrowing == "from two regions" else []
    if options:
        asia = nodes.join(eu, "ap-northeast").start()
    if created:
        wait_until(lambda: lightcone("table", "create", "users", *created, "--at", eu.url).stdout, "the table is created")
    us.wait_archived(1)
    eu.redis.hset("users:1", "plan", secret)
    wait_until(lambda: us.redis.hget("users:1", "plan") == secret, "us-east has the value")
    us.cli("backup", "--region", "us-east", "--to", tmp_path / "backups")
    before = us.archived_moment()
    wait_until(lambda: lightcone("table", *changed, "--at", eu.url).stdout, "the table is narrowed")
    name = json.loads(eu.cli("erase", "users:1", "--json", *options))["id"]
    wait_until(lambda: "restores leave the keys out" in eu.cli("erase", "status", name, "--backups", archive), "it is listed")
    if options:
        assert json.loads(asia.cli("erase", "export"))["erased"] == []
    assert "would bring the keys back" in eu.cli("erase", "status", name, "--backups", tmp_path / "backups")
    eu.cli("erase", "export", "--backups", tmp_path / "backups")
    for source in ((archive, "--to-time", utc(before)), (tmp_path / "backups",)):
        new = nodes.init("us-east")
        new.restore("--from", *source)
        assert files_with_canaries(new.data, secret) == []


def test_reports_and_raft_logs_lose_an_erased_value(start_cluster: Callable[..., Cluster]) -> None:
    cluster, customer = start_cluster(options=FAST), unique()
    cluster.create_table("orders", "--placement", "eu-west")
    keys = [f"orders:{number}" for number in range(25)]
    for key in keys:
        cluster.redis("eu-west").hset(key, mapping={"customer": customer, "city": "Dublin", "total": 10})
    create = ("--table", "orders", "--sum", "total", "--group-by")
    assert cluster.json("report", "create", "cities", *create, "city", "--person", "customer")["groups"] == []
    assert "one person" in cluster.run("report", "create", "x", *create, "customer", "--person", "customer").stderr
    assert "--person" in cluster.run("report", "create", "sales", *create, "customer").stderr
    assert customer in cluster.cli("report", "create", "sales", *create, "customer", "--one-record-per-person")
    assert files_with_canaries(cluster.directory("us-east") / "data", customer) != []

    assert cluster.json("erase", *keys, "--now", node="eu-west")["state"] == "purged"
    assert files_with_canaries(cluster.data, customer) == []
    for region in cluster.regions:
        cluster.fault("kill", region)
        cluster.fault("start", region)
    wait_until(lambda: cluster.http("GET", "/v1/reports/sales")[1].get("complete"), "the report is counted again")
    assert customer not in cluster.cli("report", "show", "sales")


def test_only_nodes_that_may_have_the_keys_are_awaited(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster, secret, older = start_cluster(options=FAST), unique(), unique()
    eu = cluster.redis("eu-west")
    eu.execute_command("WITH", "ACK", "all", "SET", "people:older", older)
    cluster.create_table("people", "--placement", "eu-west")
    cluster.cli("backup", "--region", "us-east", "--to", str(tmp_path / "us"))
    cluster.fault("kill", "ap-northeast")
    eu.mset({"people:ann": secret, "kept": 1})
    erase = ("erase", "people:ann", "--now", "--backups", str(tmp_path / "us"), "--json")
    first = json.loads(wait_until(lambda: cluster.run(*erase, node="eu-west").stdout, "an erasure", timeout_s=120))
    wait_state(cluster, first["id"], "purged")
    assert states(cluster, first["id"]) == {"us-east": "purged", "eu-west": "purged", "ap-northeast": "exempt"}
    assert files_with_canaries(cluster.data, secret) == []
    assert first["backups"][0]["readable"] == [] and not (tmp_path / "us" / "erasures.json").exists()

    second = cluster.json("erase", "people:older", "--now", "--no-wait", node="eu-west")["id"]
    expected = {"us-east": "waiting", "eu-west": "waiting", "ap-northeast": "unreachable"}
    wait_until(lambda: states(cluster, second) == expected, "a key from before its table waits for every node")
    cluster.fault("start", "ap-northeast")
    wait_state(cluster, second, "purged")
    wait_until(lambda: states(cluster, first["id"])["ap-northeast"] == "purged", "the exempt node has purged")
    assert files_with_canaries(cluster.data, older) == [] and cluster.redis("ap-northeast").get("kept") == "1"


def test_a_narrowed_placement_is_purged_with_the_replies_from_before(start_cluster: Callable[..., Cluster]) -> None:
    cluster, secret = start_cluster(options=FAST), unique()
    cluster.create_table("users")
    cluster.redis("us-east").execute_command("WITH", "ACK", "all", "SET", "users:ann", secret)
    request = ("WITH", "ID", "visit", "EVAL", "redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])", 2, "visits", "users:ann")
    assert cluster.redis("us-east").execute_command(*request) == secret
    assert cluster.cli("erase", "purge") == "no erasures\n"
    assert "erase status" in cluster.cli("table", "alter", "users", "--placement", "eu-west")
    assert files_with_canaries(cluster.directory("us-east"), secret) != []
    wait_until(lambda: cluster.json("erase", "status")["erasures"][0]["state"] == "deleted", "every node has the placement")
    later = ("WITH", "ID", "later", "EVAL", "return redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2])", 2, "a", "b")
    assert cluster.redis("us-east").execute_command(*later) == 2
    wait_until(lambda: cluster.json("erase", "status")["erasures"][0]["state"] == "purged", "the purge ends by itself", timeout_s=90)
    assert [(it["keys"], it["tables"]) for it in cluster.json("erase", "status")["erasures"]] == [(0, ["users"])]
    assert cluster.redis("us-east").execute_command(*later) == 2
    assert [bool(files_with_canaries(cluster.directory(node), secret)) for node in cluster.nodes] == [False, True, False]
    assert cluster.redis("eu-west").get("users:ann") == secret


def test_a_restore_lists_no_stranded_write_whose_keys_are_erased(
    start_cluster: Callable[..., Cluster], nodes: Nodes, tmp_path: Path
) -> None:
    cluster, backups = start_cluster(options=FAST), str(tmp_path / "backups")
    cluster.create_table("orders", "--home", "eu-west", "--failover", "manual")
    eu = cluster.redis("eu-west")
    wait_until(lambda: eu.set("orders:first", 1), "orders has a primary")
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    eu.pipeline(transaction=False).set("orders:erased", 1).set("orders:kept", 1).execute()
    wait_until(lambda: cluster.run("home", "take", "orders", "--to", "us-east", "--accept-loss").returncode == 0, "a failover")
    cluster.fault("heal")
    wait_until(lambda: len(cluster.json("stranded", "list")["writes"]) == 2, "the writes are listed")
    cluster.cli("backup", "--region", "us-east", "--to", backups)
    cluster.cli("erase", "orders:erased", "--backups", backups)
    new = nodes.init("us-east")
    new.restore("--from", backups, "--wait-for", "none")
    new.start()
    listed = wait_until(lambda: json.loads(new.cli("stranded", "list", "--json"))["writes"], "the table is restored")
    assert [write["commands"] for write in listed] == [["SET orders:kept 1"]]
