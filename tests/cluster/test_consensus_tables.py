"""Tables with `writers=consensus`: declaring and changing them, conditional transactions, failures and backups."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Cluster, wait_until
from primaries import Counting, alarms, create
from restoring import restore_cluster


def dials(cluster: Cluster, table: str) -> str:
    policy = cluster.json("table", "show", table)["policy"]
    return " ".join(policy.get(dial, "-") for dial in ("writers", "ack", "read", "failover"))


def test_a_consensus_table_is_declared_moved_and_never_weakened(cluster: Cluster) -> None:
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)")
    cluster.create_table("stock", "--preset", "external")
    cluster.create_table("names", "--writers", "consensus", "--home", "eu-west")
    assert dials(cluster, "accounts") == "consensus(segment(2)) majority strong auto"
    assert dials(cluster, "stock") == "consensus(us-east) majority strong auto", "the region that was asked"
    cluster.cli("home", "move", "names", "--to", "ap-northeast")
    assert dials(cluster, "names") == "consensus(ap-northeast) majority strong auto"

    for weaker in (("--ack", "local"), ("--failover", "manual"), ("--placement", "us-east,eu-west")):
        refused = cluster.run("table", "alter", "stock", *weaker)
        assert refused.returncode != 0 and "the nearest valid setting" in refused.stderr, refused.stderr
    for region in cluster.regions:
        with pytest.raises(redis.ResponseError, match="too weak for a table with writers=consensus"):
            cluster.redis(region).execute_command("WITH", "ACK", "local", "INCR", "stock:n")
    assert wait_until(lambda: cluster.redis("eu-west").incr("stock:n"), "the table accepts writes") == 1

    cluster.cli("table", "alter", "names", "--writers", "home")
    assert dials(cluster, "names") == "home(ap-northeast) majority strong auto"
    cluster.cli("table", "alter", "names", "--preset", "external")
    assert dials(cluster, "names") == "consensus(ap-northeast) majority strong auto"
    cluster.cli("table", "alter", "default", "--writers", "consensus")
    assert dials(cluster, "default") == "consensus(us-east) majority strong auto"


def transfer(cluster: Cluster, region: str, source: str, target: str, request_id: str) -> tuple[int, Any]:
    body = {"compare": [{"key": source, "at_least": 30}], "then": [["DECRBY", source, 30], ["INCRBY", target, 30]]}
    return cluster.http("POST", "/v1/transactions", body, node=region, headers={"Idempotency-Key": request_id})


@pytest.mark.parametrize("bob", [pytest.param("accounts:eu-west:bob", marks=pytest.mark.short), "accounts:us-east:bob"])
def test_concurrent_transfers_from_all_regions_never_overdraw(cluster: Cluster, bob: str) -> None:
    ann = "accounts:eu-west:ann"
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)")
    wait_until(lambda: cluster.redis("eu-west").set(ann, 100), "the table accepts writes")

    def settled(region: str, request_id: str) -> Any:
        attempts = iter(lambda: transfer(cluster, region, ann, bob, request_id), None)
        return wait_until(lambda: (answer := next(attempts))[0] == 200 and answer[1], f"{request_id} is answered")

    with ThreadPoolExecutor(9) as pool:
        results = list(pool.map(settled, cluster.regions * 3, map(str, range(9))))
    paid = {str(number): result for number, result in enumerate(results) if result["succeeded"]}
    assert sorted(result["replies"] for result in paid.values()) == [[10, 90], [40, 60], [70, 30]]
    for (request_id, result), region in zip(paid.items(), cluster.regions, strict=True):
        assert settled(region, request_id) == result, "a retry in any region gets the first response"
    far = cluster.redis("ap-northeast", single_connection_client=True)
    assert [far.get(key) for key in (bob, ann)] == ["90", "10"]
    words = far.execute_command("RECEIPT", "LAST")
    receipt = dict(zip(words[::2], words[1::2], strict=True))
    assert (receipt["ack"], receipt["read"], receipt["regions"]) == (None, "forwarded", ["ap-northeast", "eu-west"])

    spans_primaries = "us-east" in bob
    waits = sum(
        cluster.json("table", "show", "accounts", node=node)["measured"]["lock_waits"] for node in cluster.regions
    )
    assert waits == sum(cluster.metric("lightcone_lock_waits_total", node) for node in cluster.regions)
    assert (waits > 0) == spans_primaries
    wait_until(
        lambda: not any(cluster.metric("lightcone_locked_keys", node) for node in cluster.regions), "no lock is left"
    )


def test_a_failover_lists_no_discarded_write_of_a_consensus_table(cluster: Cluster) -> None:
    create(cluster, "plain", "eu-west", "--ack", "majority", "--ack-timeout-ms", "300")
    create(cluster, "agreed", "eu-west", "--writers", "consensus", "--ack-timeout-ms", "300")
    before = cluster.http("GET", "/status", node="eu-west")[1]["applied"]
    cluster.fault("cut", "eu-west")

    def write_alone(key: str) -> None:
        with pytest.raises(redis.ResponseError, match="^(NOACK|UNKNOWN)"):
            cluster.redis("eu-west").execute_command("WITH", "ACK", "majority", "INCRBY", key, 100)

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(write_alone, ("plain:n", "agreed:n")))
    assert cluster.http("GET", "/status", node="eu-west")[1]["applied"] != before

    def increment_once(key: str) -> int:
        return wait_until(lambda: cluster.redis("us-east").execute_command("WITH", "ID", key, "INCR", key), "a failover", 45)

    assert [increment_once(key) for key in ("plain:n", "agreed:n")] == [1, 1]
    cluster.fault("heal")
    wait_until(lambda: "stranded:plain" in alarms(cluster, "us-east"), "the home table's write is listed", timeout_s=90)
    cluster.wait_converged()
    assert [write["table"] for write in cluster.http("GET", "/v1/stranded-writes")[1]["writes"]] == ["plain"]
    for region in cluster.regions:
        assert cluster.redis(region).execute_command("WITH", "READ", "eventual", "GET", "agreed:n") == "1"
        assert "stranded:agreed" not in alarms(cluster, region)


def test_changes_between_any_home_and_consensus_under_load_lose_no_write(cluster: Cluster) -> None:
    cluster.create_table("t", "--ack", "majority")
    with ExitStack() as stack:
        clients = [stack.enter_context(Counting(cluster, region, "t:n")) for region in cluster.regions]
        for change in (
            "--writers consensus",
            "--writers home",
            "--preset external",
            "--home ap-northeast",
            "--preset global",
            "--home hash",
            "--writers any --read session --ack majority",
            "--home eu-west",
            "--writers consensus",
        ):
            cluster.cli("table", "alter", "t", *change.split())
            for client in clients:
                client.wait_for_more()
    assert [client.errors for client in clients] == [[], [], []]
    assert dials(cluster, "t") == "consensus(eu-west) majority strong auto"
    assert cluster.redis("us-east").get("t:n") == str(sum(len(client.replies) for client in clients))


def test_a_backup_taken_during_transfers_restores_the_table_and_its_total(cluster: Cluster, tmp_path: Path) -> None:
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)")
    keys = [f"accounts:{region}:{name}" for region in cluster.regions for name in ("ann", "bob")]
    for key in keys:
        wait_until(lambda key=key: cluster.redis("us-east").set(key, 3000), "the table accepts writes")
    done, paid = threading.Event(), []

    def pay(number: int) -> None:
        while not done.is_set():
            request_id = f"{number}-{len(paid)}"
            paid.append(
                transfer(cluster, cluster.regions[number % 3], keys[number], keys[(number + 3) % 6], request_id)[0]
            )

    with ThreadPoolExecutor(3) as pool:
        try:
            payers = [pool.submit(pay, number) for number in range(3)]
            wait_until(lambda: paid.count(200) >= 10, "transfers succeed")
            cluster.cli("backup", "--region", "us-east", "--to", str(tmp_path / "backup"))
        finally:
            done.set()
        [payer.result() for payer in payers]

    restore_cluster(cluster, "--from", tmp_path / "backup")
    assert dials(cluster, "accounts") == "consensus(segment(2)) majority strong auto"
    balances = wait_until(lambda: cluster.redis("eu-west").mget(keys), "the table serves reads")
    assert sum(map(int, balances)) == 18000 and set(balances) != {"3000"}
    for number, key in enumerate(keys):
        assert transfer(cluster, "eu-west", key, keys[number - 3], f"after-{number}")[0] == 200, "no key stays locked"
