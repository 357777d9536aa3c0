"""Restoring a whole cluster from a backup, and recovering from the loss of the CA key."""

import json
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from harness import Cluster, wait_converged, wait_until
from restoring import (
    Nodes,
    holds,
    lightcone,
    moment,
    must,
    restore_cluster,
    running_nodes,
    utc,
    wait_agreeing,
)

SECRET_KEY = "papers:zq7-nowhere-else"


@pytest.fixture(scope="module")
def backup(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A backup of eu-west, in a cluster with us-east. `papers` is placed in eu-west, and `orders` has its home there."""
    directory = tmp_path_factory.mktemp("source")
    with running_nodes(directory) as nodes:
        us = nodes.init("us-east").start()
        eu = nodes.join(us, "eu-west").start()
        us.cli("table", "create", "papers", "--placement", "eu-west")
        eu.cli("table", "create", "orders", "--writers", "home(eu-west)")
        us.redis.set("greeting", "hello")
        wait_until(lambda: eu.redis.set(SECRET_KEY, "signed") and eu.redis.set("orders:n", 7), "eu-west writes")
        wait_until(lambda: eu.redis.get("greeting"), "eu-west has every write")
        eu.cli("backup", "--region", "eu-west", "--to", directory / "backup")
    return directory / "backup"


@pytest.mark.short
def test_a_node_that_joins_a_restored_cluster_fetches_the_records_and_never_answers_nil(nodes: Nodes, backup: Path) -> None:
    eu = nodes.init("eu-west")
    eu.restore("--from", backup)
    eu.start()
    # The old cluster has used the first of these node ids, but not the second.
    for region in ("us-east", "ap-northeast"):
        joined = nodes.join(eu, region)
        assert "warning" not in joined.join_output
        joined.spawn()
        assert wait_until(lambda joined=joined: [joined.redis.get("greeting")], "an answer") == ["hello"]
        wait_until(lambda joined=joined: joined.redis.incr("orders:n"), "a forwarded write")
        joined.redis.incr("visits")
    wait_until(lambda: eu.redis.mget("visits", "orders:n") == ["2", "9"], "the new writes are replicated")
    wait_agreeing(*nodes.all)
    assert not holds(joined.directory, SECRET_KEY)


def test_a_second_node_of_a_region_fetches_a_table_that_only_this_region_stores(nodes: Nodes, backup: Path) -> None:
    """A restored node has no journal of the old writes, so the second node needs a state transfer."""
    first = nodes.init("eu-west")
    first.restore("--from", backup)
    second = nodes.join(first.start(), "eu-west")
    second.spawn()
    assert wait_until(lambda: [second.redis.get(SECRET_KEY)], "an answer") == ["signed"]
    wait_agreeing(first, second)


def test_a_placed_table_stays_in_its_region_and_raises_no_alarm(nodes: Nodes, backup: Path) -> None:
    us = nodes.init("us-east")
    assert "--may-leave-out papers" in us.refuses_restore("--from", backup)
    us.restore("--from", backup, "--may-leave-out", "papers")
    us.start()
    with pytest.raises(redis.RedisError, match="papers"):
        us.redis.set("papers:2", "must not be stored here")
    with pytest.raises(redis.RedisError, match="restored from a backup"):
        us.redis.incr("orders:n")
    assert "papers" in us.cli("table", "list") and "eu-west" in us.cli("table", "show", "orders")
    eu = nodes.join(us, "eu-west")
    assert "no other region stores these tables: papers" in eu.join_output
    assert "lightcone restore" in lightcone("server", "--config", eu.config).stderr and not eu.data.exists()
    eu.restore("--from", backup)
    eu.start()
    assert wait_until(lambda: us.redis.incr("orders:n"), "the home is back") == 8
    assert eu.redis.get(SECRET_KEY) == "signed"
    wait_agreeing(us, eu)
    assert "already exists" in us.cli("restore-tables", "--from", backup)
    assert not holds(us.directory, SECRET_KEY) and SECRET_KEY not in us.log.read_text() + json.dumps(us.get("/status"))
    eu.stop(is_crash=True)
    assert eu.start().redis.get(SECRET_KEY) == "signed"


def test_a_region_of_another_name_takes_over_placements_and_homes(nodes: Nodes, backup: Path) -> None:
    first = nodes.init("sa-east")
    first.restore("--from", backup, "--in-place-of", "us-east", "--may-leave-out", "papers")
    second = nodes.join(first.start(), "uk-south")
    second.restore("--from", backup, "--in-place-of", "eu-west")
    second.start()
    assert wait_until(lambda: first.redis.incr("orders:n"), "uk-south is the home") == 8
    assert second.redis.get(SECRET_KEY) == "signed"
    wait_agreeing(first, second)
    assert not holds(first.directory, SECRET_KEY)


def test_tables_stop_waiting_for_a_region_that_is_removed(nodes: Nodes, backup: Path) -> None:
    us = nodes.init("us-east")
    us.restore("--from", backup, "--may-leave-out", "papers")
    us.start().cli("region", "remove", "eu-west", "--anew-in", "us-east")
    assert wait_until(lambda: us.redis.incr("orders:n"), "us-east is the home") == 8
    assert us.redis.get(SECRET_KEY) is None and us.redis.set("papers:2", "new")


PAY = """
if redis.call('GET', KEYS[1]) ~= '100' then return 'poor' end
redis.call('SET', KEYS[1], 0) redis.call('SET', KEYS[2], 100) return 'paid'
"""


@pytest.fixture(scope="module")
def uneven_backups(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Backups of two regions. Ann has paid Bob only in that of eu-west, and `bank` has its home in us-east."""
    directory = tmp_path_factory.mktemp("uneven")
    with running_nodes(directory) as nodes:
        us = nodes.init("us-east").start()
        eu = nodes.join(us, "eu-west").start()
        us.cli("table", "create", "bank", "--writers", "home(us-east)")
        wait_until(lambda: us.redis.set("bank:ann", 100), "the table takes writes")
        us.cli("backup", "--region", "us-east", "--to", directory / "us-east")
        assert us.redis.eval(PAY, 2, "bank:ann", "bank:bob") == "paid"
        wait_agreeing(us, eu)
        eu.cli("backup", "--region", "eu-west", "--to", directory / "eu-west")
    return directory


def test_a_primary_executes_no_write_before_it_has_a_newer_backup(nodes: Nodes, uneven_backups: Path) -> None:
    us = nodes.init("us-east")
    assert us.restore("--from", uneven_backups / "us-east")["awaited_regions"] == ["eu-west"]
    with pytest.raises(redis.RedisError, match="these regions have joined.*: eu-west"):
        us.start().redis.eval(PAY, 2, "bank:ann", "bank:kim")
    eu = nodes.join(us, "eu-west")
    eu.restore("--from", uneven_backups / "eu-west")
    eu.spawn()
    assert wait_until(lambda: us.redis.eval(PAY, 2, "bank:ann", "bank:kim"), "the table opens") == "poor"
    assert us.redis.mget("bank:ann", "bank:bob", "bank:kim") == ["0", "100", None]


def test_a_newer_backup_is_rejected_once_the_table_is_open(nodes: Nodes, uneven_backups: Path) -> None:
    us = nodes.init("us-east")
    assert "regions of the old cluster" in us.refuses_restore("--from", uneven_backups / "us-east", "--wait-for", "mars")
    us.restore("--from", uneven_backups / "us-east", "--wait-for", "none")
    assert us.start().redis.eval(PAY, 2, "bank:ann", "bank:kim") == "paid"
    eu = nodes.join(us, "eu-west")
    eu.restore("--from", uneven_backups / "eu-west")
    eu.spawn()
    wait_until(lambda: "--wait-for eu-west" in eu.get("/status")["trouble"], "the catalogue rejects the backup")
    assert "loses the writes that only it has, in every table" in eu.get("/status")["trouble"]
    assert [peer["have"] for peer in us.get("/status")["peers"]] == [{}], "us-east never learns of the newer writes"
    assert us.redis.mget("bank:bob", "bank:kim") == [None, "100"]


def test_a_backup_that_spans_a_repair_is_refused(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"])
    cluster.redis("us-east").set("key", 1)
    cluster.wait_converged()
    status, backup = cluster.http("POST", "/v1/backups", {})
    assert status == 201, backup
    assert cluster.http("POST", "/v1/repairs", {"from": "eu-west"})[0] == 202
    wait_until(lambda: (now := cluster.http("GET", "/v1/repairs")[1])["repair"] and not now["filling"], "it has ended")
    status, problem = cluster.http("POST", f"/v1/backups/{backup['id']}/end")
    assert status == 409 and "during the backup" in problem["detail"], problem


def pay_on_both_sides_of_a_failover(cluster: Cluster, *dials: str) -> None:
    """Leaves us-east cut off, with a payment to bob that the failover has discarded."""
    cluster.create_table("bank", *dials)
    cluster.redis("us-east").set("bank:ann", 100)
    cluster.fault("cut", "us-east")
    with pytest.raises(redis.RedisError):
        cluster.redis("us-east").eval(PAY, 2, "bank:ann", "bank:bob")
    wait_until(lambda: cluster.redis("eu-west").eval(PAY, 2, "bank:ann", "bank:kim"), "a failover")


def test_a_backup_of_a_returning_primary_has_only_one_payment(
    start_cluster: Callable[..., Cluster], nodes: Nodes, tmp_path: Path
) -> None:
    cluster = start_cluster()
    pay_on_both_sides_of_a_failover(cluster, "--home", "us-east", "--failover", "auto", "--ack", "majority")
    cluster.fault("heal")
    # The new primary's entries could overtake the catalogue that tells of the failover.
    wait_until(lambda: len(cluster.http("GET", "/status", node="us-east")[1]["applied"]) > 1, "an entry arrives")
    backup = ["backup", "--region", "us-east", "--to", str(tmp_path / "backup")]
    wait_until(lambda: cluster.run(*backup, node="us-east").returncode == 0, "us-east has rolled back")
    cluster.stop()

    us = nodes.init("us-east")
    us.restore("--from", tmp_path / "backup", "--wait-for", "none")
    us.start()
    assert wait_until(lambda: us.redis.mget("bank:ann", "bank:bob", "bank:kim"), "a read") == ["0", None, "100"]


def test_a_discarded_payment_is_not_merged_with_the_one_after_the_failover(
    start_cluster: Callable[..., Cluster], nodes: Nodes, tmp_path: Path
) -> None:
    cluster = start_cluster()
    pay_on_both_sides_of_a_failover(cluster, "--writers", "consensus(us-east)")
    cluster.redis("us-east").set("carts:bob", "tea")
    for region in ("us-east", "eu-west"):
        cluster.cli("backup", "--region", region, "--to", str(tmp_path / region), "--allow-stale", node=region)
    cluster.stop()
    assert json.loads((tmp_path / "us-east/0001/manifest.json").read_text())["end"]["uncommitted"]

    eu = nodes.init("eu-west")
    eu.restore("--from", tmp_path / "eu-west")
    us = nodes.join(eu.start(), "us-east")
    us.restore("--from", tmp_path / "us-east")
    us.spawn()
    wait_until(lambda: "a failover discarded" in us.get("/status")["trouble"], "the catalogue rejects the backup")
    assert "loses the writes that only it has, in every table" in us.get("/status")["trouble"]
    assert [peer["have"] for peer in eu.get("/status")["peers"]] == [{}]
    for key in ("bank:bob", "plain"):
        with pytest.raises(redis.RedisError, match="UNAVAILABLE"):
            us.redis.get(key)
    for node in (us, eu):
        wait_until(lambda node=node: "a failover discarded" in str(node.get("/v1/alarms")), "each node raises an alarm")
    assert eu.get("/status")["control_plane"]["voter_nodes"] == [1]

    us.stop(is_crash=True)
    shutil.rmtree(us.data)
    us.start()
    nodes.join(eu, "ap-northeast").start()
    assert wait_until(lambda: us.redis.get("bank:kim"), "us-east has the records") == "100"
    assert us.redis.mget("bank:bob", "carts:bob") == [None, None]

    separate, file = nodes.init("us-east"), tmp_path / "salvaged.rdb"
    separate.restore("--from", tmp_path / "us-east", "--wait-for", "none")
    must("export", "--from", f"redis://127.0.0.1:{separate.start().port}", "--to", file, "--match", "carts:*")
    must("import", "--from", file, "--to", f"redis://127.0.0.1:{us.port}")
    assert us.redis.mget("bank:bob", "carts:bob") == [None, "tea"]


def test_a_restored_node_serves_no_client_before_its_backup_is_accepted(nodes: Nodes, uneven_backups: Path) -> None:
    us = nodes.init("us-east")
    us.restore("--from", uneven_backups / "us-east")
    eu = nodes.join(us.start(), "eu-west")
    eu.restore("--from", uneven_backups / "eu-west")
    us.stop(is_crash=True)
    eu.spawn()
    wait_until(lambda: "does not serve clients yet" in eu.get("/status")["trouble"], "eu-west waits")
    with pytest.raises(redis.RedisError, match="UNAVAILABLE"):
        eu.redis.get("bank:bob")
    us.start()
    assert wait_until(lambda: eu.redis.get("bank:bob"), "the backup is accepted") == "100"


def test_a_table_opens_without_a_region_that_is_never_restored(nodes: Nodes, uneven_backups: Path) -> None:
    us = nodes.init("us-east")
    us.restore("--from", uneven_backups / "us-east")
    us.start()
    assert "eu-west" in wait_until(lambda: us.alarms().get("no-writes:restore"), "the alarm", timeout_s=120)["text"]
    us.cli("region", "remove", "eu-west")
    assert us.redis.eval(PAY, 2, "bank:ann", "bank:kim") == "paid"


def test_the_first_node_is_restored_in_place_and_never_sells_an_old_share(nodes: Nodes, tmp_path: Path) -> None:
    node = nodes.init("us-east").start()
    node.redis.execute_command("QUOTA.CREATE", "seats", 10)
    # The second incarnation writes nothing, so only the backup's provenance shows that it existed.
    for incarnation in (1, 2):
        node.cli("backup", "--region", "us-east", "--to", tmp_path / "backup")
        node.stop()
        shutil.rmtree(node.data)
        assert node.restore("--from", tmp_path / "backup")["incarnation"] == incarnation
        node.start()
    with pytest.raises(redis.RedisError, match="NOSHARE"):
        node.redis.execute_command("QUOTA.RESERVE", "seats", 1)
    node.cli("table", "create", "later")


def test_the_first_of_several_nodes_begins_a_new_cluster_only_on_request(nodes: Nodes, uneven_backups: Path) -> None:
    us, source = nodes.init("us-east"), ("--from", uneven_backups / "us-east")
    shutil.rmtree(us.data)
    assert "--new-cluster" in lightcone("restore", "--config", us.config, *source).stderr
    us.spawn()
    wait_until(lambda: "--new-cluster" in (us.get("/status")["trouble"] or ""), "the node waits for its cluster")
    us.stop()
    shutil.rmtree(us.data)
    us.restore(*source, "--new-cluster", "--wait-for", "none")
    assert us.start().redis.eval(PAY, 2, "bank:ann", "bank:kim") == "paid"
    assert "`lightcone join`" in nodes.join(us, "eu-west").refuses_restore(*source, "--new-cluster")


def test_a_dev_cluster_with_fewer_regions_waits_for_no_other(
    start_cluster: Callable[..., Cluster], uneven_backups: Path
) -> None:
    cluster = start_cluster(regions=["us-east", "ap-northeast"])
    restore_cluster(cluster, "--from", uneven_backups / "us-east")
    assert wait_until(lambda: cluster.redis("us-east").incr("bank:ann"), "the table opens") == 101


def test_a_dev_cluster_is_restored_to_a_time(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"], options=("--archive", str(tmp_path / "archive")))

    def wait_archived(ms: int) -> None:
        def regions() -> set[str]:
            listed = lightcone("restore-points", "--from", tmp_path / "archive", "--json").stdout or '{"timelines": []}'
            return {it["region"] for it in json.loads(listed)["timelines"] if (it["complete_ms"] or 0) >= ms}

        wait_until(lambda: len(regions()) == 2, "both regions have archived")

    wait_archived(1)
    cluster.redis("us-east").set("key", "kept")
    before = moment()
    cluster.redis("us-east").flushall()
    wait_archived(moment())
    restore_cluster(cluster, "--to-time", utc(before))
    assert cluster.redis("eu-west").get("key") == "kept"


def test_a_consumer_group_gets_an_entry_that_arrived_late(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"])

    def take() -> list[str]:
        streams = cluster.redis("us-east").xreadgroup("g", "worker", {"log": ">"})
        return [fields["from"] for _, entries in streams for _, fields in entries]

    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    us.xgroup_create("log", "g", "0", mkstream=True)
    wait_until(lambda: eu.exists("log"), "eu-west has the stream")
    cluster.fault("cut", "us-east")
    far = eu.xadd("log", {"from": "far"})
    us.xadd("log", {"from": "near"}, id=f"{int(far.split('-')[0]) + 1}-*")
    assert take() == ["near"]
    cluster.fault("heal")
    wait_converged(cluster)
    cluster.cli("backup", "--region", "us-east", "--to", str(tmp_path / "backup"))
    restore_cluster(cluster, "--from", tmp_path / "backup")
    wait_until(lambda: cluster.redis("us-east").xadd("log", {"from": "new"}), "a write")
    assert (take(), take()) == (["far", "new"], [])


def test_a_cluster_outlives_the_machine_with_the_ca_key(nodes: Nodes) -> None:
    lost = nodes.init("us-east").start()
    eu, ap = nodes.join(lost, "eu-west").start(), nodes.join(lost, "ap-northeast").start()
    wait_until(lambda: all(len(it.get("/status")["control_plane"]["voter_nodes"]) == 3 for it in (eu, ap)), "three voters")
    # A later change commits only after the change of voters.
    eu.cli("table", "create", "barrier")
    eu.redis.set("greeting", "hello")
    old_authority = (eu.directory / "authority.pem").read_text()
    assert "nothing to recover" in lightcone("certificate", "recover-authority", "--config", lost.config).stderr
    lost.stop(is_crash=True)
    shutil.rmtree(lost.directory)
    assert "does not have the CA key" in lightcone("region", "invite", "us-east", "--at", eu.url).stderr

    must("certificate", "recover-authority", "--config", eu.config)
    eu.stop()
    eu.start()
    for step in ("renew", "drop-authority"):
        must("certificate", step, "--config", eu.config)
        must("certificate", "renew", "--config", ap.config, "--at", eu.url)
    assert old_authority.strip() not in (ap.directory / "authority.pem").read_text()
    for node in (eu, ap):
        node.stop()
        node.start()
    wait_until(lambda: lightcone("region", "remove", "us-east", "--at", eu.url).returncode == 0, "a removal")
    replacement = nodes.join(eu, "us-east").start()
    wait_until(lambda: replacement.redis.get("greeting") == "hello", "the new node has the records")
    wait_agreeing(eu, ap, replacement)


def test_tables_get_their_primaries_although_a_restored_home_starts_late(nodes: Nodes, tmp_path: Path) -> None:
    us = nodes.init("us-east").start()
    eu, ap = nodes.join(us, "eu-west").start(), nodes.join(us, "ap-northeast").start()
    us.cli("table", "create", "accounts", "--preset", "external", "--home", "segment(2)")
    us.cli("table", "create", "two", "--placement", "eu-west,ap-northeast", "--home", "ap-northeast")
    keys = ["accounts:us-east:a", "accounts:ap-northeast:b", "two:c"]
    for key in keys:
        wait_until(lambda key=key: eu.redis.set(key, 1), "a write")
    wait_agreeing(us, eu, ap)
    eu.cli("backup", "--region", "eu-west", "--to", tmp_path / "backup")
    for node in (us, eu, ap):
        node.stop(is_crash=True)

    us = nodes.init("us-east")
    us.restore("--from", tmp_path / "backup", "--may-leave-out", "two")
    eu = nodes.join(us.start(), "eu-west")
    eu.restore("--from", tmp_path / "backup")
    eu.start()
    ap = nodes.join(us, "ap-northeast")
    ap.restore("--from", tmp_path / "backup")
    # Long enough for the others to treat the missing node as failed.
    time.sleep(6)
    ap.start()
    for node in (eu, ap):
        for key in keys:
            assert wait_until(lambda node=node, key=key: node.redis.incr(key), f"a write of {key}") >= 2
    wait_agreeing(us, eu, ap)
