"""The audit log: what it records, what it leaves out, and how edits come to light."""

import hashlib
import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Cluster, Node, wait_converged, wait_until
from harness.clocks import clock_environment, shift_clock

US, EU, ASIA = "us-east", "eu-west", "ap-northeast"
SECRET = "Zq7-never-in-the-log"


@pytest.fixture
def audited(start_cluster: Callable[..., Cluster]) -> Cluster:
    """`people` is stored in eu-west and ap-northeast."""
    cluster = start_cluster(options=("--rtt-scale", "0.1"))
    assert "audit enable" in cluster.run("audit", "verify").stderr
    assert not list(cluster.data.rglob("audit"))
    cluster.cli("audit", "enable", "--keys", "on")
    cluster.cli("user", "set", "ann", f"on >{SECRET} +@all ~people:*")
    cluster.create_table("people", "--placement", f"{EU},{ASIA}")
    return cluster


def directory(cluster: Cluster, node: str) -> Path:
    return next(cluster.directory(node).rglob("audit"))


def copies(cluster: Cluster) -> list[str]:
    return [word for node in cluster.regions for word in ("--dir", str(directory(cluster, node)))]


def verdicts(cluster: Cluster, *options: str) -> dict[str, Any]:
    done = cluster.run("audit", "verify", "--json", *options)
    logs = {log["region"]: log for log in json.loads(done.stdout)["nodes"]}
    assert (done.returncode == 0) == all(log["status"] == "verified" for log in logs.values())
    return logs


def test_the_report_has_flows_access_and_changes_but_no_data(audited: Cluster) -> None:
    ann = audited.redis(EU, username="ann", password=SECRET)
    (ann.set(f"people:{SECRET}", SECRET), ann.get(f"people:{SECRET}"), ann.mget("people:2", "people:3"))
    audited.redis(EU).set("open", 1)
    with pytest.raises(redis.ResponseError, match="ELSEWHERE"):
        audited.redis(US, username="ann", password=SECRET).set(f"people:{SECRET}", SECRET)
    with pytest.raises(redis.exceptions.NoPermissionError):
        ann.set(SECRET, SECRET)
    with pytest.raises(redis.AuthenticationError):
        audited.redis(US, username=SECRET, password=SECRET).ping()
    assert audited.http("GET", "/v1/tables/people/records/2", node=EU)[0] == 404
    wait_until(lambda: audited.http("GET", "/status", node=ASIA)[1]["keys"] == 2, "the writes arrive")

    report = audited.json("audit", "report")
    crossed = {(flow["from"], flow["to"]) for flow in report["flows"] if flow["table"] == "people"}
    assert crossed == {(EU, ASIA)} and any(flow["to"] == US and flow["bytes"] > 0 for flow in report["flows"])
    access = {(it["user"], it["region"]): (it["reads"], it["writes"], it["refused"]) for it in report["access"]}
    assert (access["ann", EU], access["ann", US]) == ((3, 1, 0), (0, 0, 1)) and ("(operator)", EU) in access
    refusals = {(it["user"], it["action"], it["code"]) for it in report["refusals"]}
    assert refusals == {("ann", "set", "ELSEWHERE"), ("ann", "set", "NOPERM"), ("(unknown)", "auth", "WRONGPASS")}
    changes = [change["detail"] for change in report["changes"] if change["kind"] == "policy"]
    assert changes[0].startswith("enable the audit log") and "set user ann: on [password added]" in changes[1]
    assert sum(change.startswith("create table people: placement=") for change in changes) == 1

    text = audited.cli("audit", "report")
    assert "Logs verified: all 3" in text and "across a border: people" in text
    assert audited.json("audit", "report", "--quarter", "2001-Q1")["access"] == []
    assert audited.json("audit", "report", *copies(audited))["access"] == report["access"]
    for node in (EU, US):
        (record,) = map(json.loads, audited.cli("audit", "log", "--key", f"people:{SECRET}", node=node).splitlines())
        assert record["user"] == "ann"
    assert audited.cli("audit", "log", "--key", "people:never-read", node=EU) == ""
    forbidden = (SECRET.encode(), hashlib.sha256(SECRET.encode()).hexdigest().encode())
    files = [*audited.data.rglob("audit/*"), *audited.data.rglob("*.log")]
    assert files and not [path for path in files if any(text in path.read_bytes() for text in forbidden)]


def test_an_edited_file_fails_verification(audited: Cluster) -> None:
    assert all(log["status"] == "verified" for log in verdicts(audited).values())
    path = min(directory(audited, EU).glob("*.jsonl"))
    original = path.read_text()
    path.write_text(original.replace("set user ann", "set user bob"))
    for options in ([], copies(audited)):
        logs = verdicts(audited, *options)
        assert [logs[region]["status"] for region in (US, EU)] == ["verified", "damaged"]
        assert f"{path.name}, line 3: the hash chain breaks; record 2 or 3 was edited" in logs[EU]["problems"]
    assert "MAY BE INCOMPLETE OR WRONG" in audited.run("audit", "report").stdout


def test_witnesses_expose_a_log_that_was_rewritten_with_a_valid_chain(audited: Cluster) -> None:
    assert len(verdicts(audited)[EU]["witnesses"]) == 2
    audited.terminate(EU)
    assert verdicts(audited)[EU]["status"] == "unreachable"
    logs, previous = directory(audited, EU), ""
    for path in sorted(logs.glob("*.jsonl")):
        lines = []
        for line in path.read_text().replace("set user ann", "set user bob").splitlines():
            record = {**json.loads(line), "prev": previous}
            lines.append(json.dumps(record, separators=(",", ":")))
            previous = hashlib.sha256(lines[-1].encode()).hexdigest()
        path.write_text("\n".join(lines) + "\n")
    state = json.loads((logs / "state.json").read_text())
    (logs / "state.json").write_text(json.dumps({**state, "head": {**state["head"], "hash": previous}}))
    assert verdicts(audited, "--dir", str(logs))[EU]["status"] == "verified", "the chain alone cannot show it"
    assert "differs from the hash that node" in verdicts(audited, *copies(audited))[EU]["problems"][0]
    audited.fault("start", EU)
    wait_until(lambda: verdicts(audited)[EU]["status"] == "damaged", "the witnesses notice")
    assert "rewritten or cut" in verdicts(audited)[EU]["problems"][0]


@pytest.mark.short
def test_a_crash_leaves_a_gap_and_a_restart_repeats_no_record(audited: Cluster) -> None:
    verdicts(audited)
    audited.redis(ASIA).get("people:1")
    audited.terminate(ASIA)
    audited.fault("kill", EU)
    audited.fault("start", EU), audited.fault("start", ASIA)
    wait_until(lambda: audited.run("audit", "verify").returncode == 0, "all logs are verified")
    report = audited.json("audit", "report")
    assert [change["region"] for change in report["changes"] if change["kind"] == "gap"] == [EU]
    assert [(it["region"], it["reads"]) for it in report["access"]] == [(ASIA, 1)]
    assert audited.cli("audit", "log", node=EU).count("set user ann") == 1


def test_disabling_is_recorded_and_needs_an_admin(node: Node, tmp_path: Path) -> None:
    node.start()
    assert "must be 1 to" in node.run("audit", "enable", "--retain-days", "0").stderr
    (node.run("audit", "enable"), node.run("user", "set", "officer", "on >pw right:audit"))
    (tmp_path / "login").write_text("officer:pw\n")
    login = ("--token-file", str(tmp_path / "login"))
    assert "needs right:admin" in node.run("audit", "disable", *login).stderr
    node.run("audit", "disable"), node.run("user", "set", "unseen", "on")
    done = node.run("audit", "report", *login)
    assert done.returncode == 0 and "disable the audit log" in done.stdout and "PUT /v1/audit" in done.stdout
    assert "unseen" not in done.stdout and "The audit log is off now." in done.stdout


def test_fetching_across_a_border_needs_transit_and_is_recorded(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=(US, EU, "eu-central"), options=("--rtt-scale", "0.1"))
    for region in cluster.regions:
        cluster.cli("region", "set", region, "--jurisdictions", region[:2])
    cluster.cli("audit", "enable")
    cluster.cli("user", "set", "ann", "on >pw +@all ~people:*")
    cluster.cli("user", "set", "eva", "on >pw +@all ~* within:eu")
    cluster.create_table("people", "--within", "eu", "--outside", "forward")
    cluster.redis(EU, username="eva", password="pw").set("people:1", SECRET)
    with pytest.raises(redis.exceptions.NoPermissionError, match="limited to within:eu"):
        cluster.redis(US, username="eva", password="pw").ping()
    ann = cluster.redis(US, username="ann", password="pw")
    with pytest.raises(redis.exceptions.NoPermissionError, match="transit"):
        ann.get("people:1")
    cluster.cli("user", "set", "ann", "transit")
    wait_until(lambda: ann.get("people:1") == SECRET, "ann fetches the record")
    with pytest.raises(redis.ResponseError, match="ELSEWHERE.*never forwarded"):
        ann.eval("return redis.call('get', 'other')", 1, "people:1")
    cluster.cli("user", "set", "root", "on >pw +@all ~* &* notransit")
    with pytest.raises(redis.exceptions.NoPermissionError, match="user root has the rule notransit"):
        cluster.redis(US, username="root", password="pw").get("people:1")
    report = cluster.json("audit", "report")
    crossing = {(it["to"], it["reason"]) for it in report["flows"] if it["crosses_border"] and it["table"] == "people"}
    assert {reason for to, reason in crossing if to == US} == {"fetch"}
    assert any(it["to"] == "eu-central" and not it["crosses_border"] for it in report["flows"])
    assert {it["user"] for it in report["access"]} == {"ann", "eva", "root", "(forwarded)"}


def test_a_fetch_is_recorded_before_data_leaves_and_global_fields_are_named(
    start_cluster: Callable[..., Cluster],
) -> None:
    cluster = start_cluster(regions=(US, EU, "eu-central"), options=("--rtt-scale", "0.1"))
    for region in cluster.regions:
        cluster.cli("region", "set", region, "--jurisdictions", region[:2])
    cluster.cli("audit", "enable", "--keys", "on")
    cluster.create_table("people", "--placement", EU, "--outside", "forward", "--global-fields", "plan")
    for number in (1, 2):
        cluster.redis(EU).hset(f"people:{number}", mapping={"plan": "pro", "name": SECRET})
    wait_converged(cluster)
    assert "global fields were copied across a border: people." in cluster.cli("audit", "report")
    [record] = map(json.loads, cluster.cli("audit", "log", "--key", "people:1", node=EU).splitlines())
    assert len(record["keys"]) == 1 and "writes" not in record

    directory = cluster.directory(EU) / "data" / "audit"
    (directory / "state.json").rename(directory / "aside")
    (directory / "state.json").mkdir()
    with pytest.raises(redis.ResponseError, match="UNAVAILABLE.*audit log"):
        cluster.redis(US).hget("people:1", "name")
    (directory / "state.json").rmdir()
    (directory / "aside").rename(directory / "state.json")
    assert cluster.redis(US).hget("people:1", "name") == SECRET
    cluster.fault("kill", EU)
    cluster.fault("start", EU)
    wait_until(lambda: cluster.run("audit", "verify").returncode == 0, "every log is reachable and intact")
    events = cluster.json("audit", "report")["changes"]
    assert [it["detail"] for it in events if it["kind"] == "fetch"] == ["people: us-east fetches records"]


def test_scripts_and_http_requests_are_counted_by_the_keys_that_they_use(audited: Cluster) -> None:
    audited.cli("user", "set", "reader", "on >pw +@read %R~people:*")
    audited.create_table("orders", "--placement", f"{EU},{ASIA}", "--home", ASIA, "--failover", "manual")
    eu = audited.redis(EU)
    eu.hset("people:1", "name", SECRET)
    ann = audited.redis(EU, username="ann", password=SECRET)
    assert ann.eval("return redis.call('HGET', 'people:1', 'name')", 1, "people:index") == SECRET
    wait_until(lambda: eu.eval("return redis.call('INCR', 'orders:1')", 1, "orders:index"), "orders has a primary")
    reader = {"Authorization": "Bearer reader:pw"}
    assert audited.http("GET", "/v1/tables/people/records/1", node=EU, headers=reader)[0] == 200
    body = {"then": [["HGET", "people:1", "name"]]}
    assert audited.http("POST", "/v1/transactions", body, node=EU, headers=reader)[0] == 200

    def users(key: str, node: str) -> set[str]:
        return {json.loads(line)["user"] for line in audited.cli("audit", "log", "--key", key, node=node).splitlines()}

    assert (users("people:1", EU), users("orders:1", ASIA)) == ({"default", "ann", "reader"}, {"default"})
    counts = {it["user"]: (it["reads"], it["writes"]) for it in audited.json("audit", "report")["access"]}
    assert (counts["reader"], counts["ann"]) == ((2, 0), (1, 1))


def test_a_transaction_is_counted_by_the_outcome_of_exec(audited: Cluster) -> None:
    audited.create_table("orders", "--placement", f"{EU},{ASIA}", "--home", ASIA, "--failover", "manual")
    endings = {
        "refused": (US, ["EXEC"], "ELSEWHERE"),
        "forwarded": (EU, ["EXEC"], "OK"),
        "local": (ASIA, ["EXEC"], "OK"),
        "discarded": (EU, ["DISCARD", "MULTI", "PING", "EXEC"], "PONG"),
        "aborted": (EU, ["NOSUCH", "EXEC"], "EXECABORT"),
    }
    for user in endings:
        audited.cli("user", "set", user, "on >pw +@all ~orders:*")
    wait_until(lambda: audited.redis(EU).set("orders:1", 0), "orders has a primary")
    for user, (node, ending, expected) in endings.items():
        client = audited.redis(node, username=user, password="pw")
        wait_until(client.ping, "the node knows the user")
        connection = client.connection_pool.get_connection()
        for line in ["MULTI", "SET orders:1 1", "GET orders:2", *ending]:
            connection.send_command(*line.split())
            try:
                reply = str(connection.read_response())
            except redis.exceptions.ExecAbortError:
                reply = "EXECABORT"
            except redis.ResponseError as error:
                reply = str(error)
        assert expected in reply, user
        connection.disconnect()
    report = audited.json("audit", "report")
    counts = {it["user"]: (it["reads"], it["writes"], it["refused"]) for it in report["access"] if it["user"] in endings}
    assert counts == {"refused": (0, 0, 2), "forwarded": (1, 1, 0), "local": (1, 1, 0)}


def test_keys_that_an_admin_request_rewrites_are_counted(audited: Cluster) -> None:
    audited.create_table("visits", "--placement", EU)
    assert audited.redis(EU).incr("visits:ann") == 1
    audited.cli("table", "alter", "visits", "--merge", "max", "--collapse", node=EU)
    records = map(json.loads, audited.cli("audit", "log", "--key", "visits:ann", node=EU).splitlines())
    assert {record["user"] for record in records} == {"default", "(operator)"}


def test_timestamps_are_rewritten_inside_the_placement_and_counted(
    start_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    environment = clock_environment(tmp_path)
    cluster = start_cluster(regions=(US, EU), environment=environment)
    cluster.cli("audit", "enable", "--keys", "on")
    cluster.create_table("visits", "--placement", EU)

    def shift_clocks(offset_s: int) -> None:
        for node in (US, EU):
            shift_clock(environment, cluster.directory(node), offset_s)

    def is_ahead() -> bool:
        return cluster.http("GET", "/v1/stamps", node=EU)[1]["now_ms"] > (time.time() + 45) * 1000

    shift_clocks(50)
    wait_until(is_ahead, "the cluster time is ahead")
    cluster.redis(EU).set("visits:ann", 1)
    shift_clocks(0)
    wait_until(lambda: "visits:ann" in cluster.cli("timestamps", node=EU), "the timestamp is in the future")
    outside = cluster.run("timestamps", "rewrite", "visits:ann", node=US)
    assert outside.returncode == 1 and EU in outside.stderr
    assert cluster.json("timestamps", "rewrite", "visits:ann", node=EU)["rewritten"] == 1
    records = map(json.loads, cluster.cli("audit", "log", "--key", "visits:ann", node=EU).splitlines())
    assert {record["user"] for record in records} == {"default", "(operator)"}


def test_an_automatic_failover_and_the_return_of_the_primary_are_recorded(audited: Cluster) -> None:
    audited.create_table("orders", "--home", EU, "--failback", "auto")
    wait_until(lambda: audited.redis(US).set("orders:1", 1), "orders has a primary")
    audited.fault("kill", EU)
    wait_until(lambda: f"primary of table orders from node 2 in {EU} to" in audited.cli("audit", "log", node=US), "the failover")
    audited.fault("start", EU)
    wait_until(lambda: f"to node 2 in {EU}" in audited.cli("audit", "log", node=US), "the return")


def test_the_log_proves_an_erasure_without_naming_the_person(audited: Cluster) -> None:
    key = f"people:{SECRET}"
    audited.redis(EU).set(key, 1)
    erasure = audited.http("POST", "/v1/erasures", {"keys": [key], "purge_now": True}, node=EU)[1]["id"]

    def steps() -> list[str]:
        changes = audited.json("audit", "report")["changes"]
        return [it["detail"] for it in changes if it["kind"] == "policy" and erasure in it["detail"]]

    wait_until(lambda: any(step.endswith("; complete") for step in steps()), "the erasure completes", 120)
    assert f"erasure {erasure} (tables: people; keys: 1): requested" in steps()
    for node in (EU, ASIA):
        records = map(json.loads, audited.cli("audit", "log", "--key", key, node=node).splitlines())
        proofs = [record["detail"] for record in records if record.get("kind") == "erasure"]
        assert any(erasure in proof and "purged" in proof for proof in proofs), proofs
        assert not any(SECRET.encode() in file.read_bytes() for file in directory(audited, node).glob("*.jsonl"))
    assert audited.cli("audit", "log", "--key", key, node=US) == ""
    assert audited.cli("audit", "log", "--key", "people:other", node=EU) == ""
