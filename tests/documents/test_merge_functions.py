"""Tables with a Lua merge function, through redis-py and the CLI."""

import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import wait_until

EAST, WEST, ASIA = "us-east", "eu-west", "ap-northeast"


def joining(separator: str) -> str:
    """Joins the sorted values. It fails on the value `throw`, and never ends on `loop`."""
    return f"""lua(return function(key, versions)
      local values = {{}}
      for at, version in ipairs(versions) do
        if version.value == 'throw' then error('cannot merge ' .. key) end
        while version.value == 'loop' do end
        values[at] = version.value
      end
      table.sort(values)
      return table.concat(values, '{separator}')
    end)"""


def conflict(cluster, values: dict[str, tuple[str, str]]) -> None:
    """Writes each key in two partitioned regions, the second value later."""
    cluster.fault("cut", EAST)
    for at, region in enumerate((EAST, WEST)):
        cluster.redis(region).mset({key: pair[at] for key, pair in values.items()})
    cluster.fault("heal")
    cluster.wait_converged()


def read_everywhere(cluster, key: str) -> set[str]:
    return {cluster.redis(region).get(key) for region in cluster.regions}


def test_reads_scripts_the_ledger_and_failures(cluster):
    cluster.create_table("drinks", "--merge", joining("+"))
    conflict(cluster, {"drinks:1": ("tea", "milk"), "drinks:2": ("throw", "new"), "drinks:3": ("loop", "new")})
    client = cluster.redis(EAST)
    script = "local v = redis.call('MGET', unpack(KEYS)) for _ = 1, 1e5 do end return v"
    assert client.eval(script, 3, "drinks:1", "drinks:2", "drinks:3") == ["milk+tea", "new", "new"]
    assert [read_everywhere(cluster, f"drinks:{n}") for n in (1, 2, 3)] == [{"milk+tea"}, {"new"}, {"new"}]
    alarms = wait_until(lambda: "merge-function:drinks" in (text := cluster.run("alarms").stdout) and text, "an alarm")
    assert "50,000 steps" in alarms and "drinks:3" not in alarms
    client.set("drinks:1", "water")
    cluster.wait_converged()
    assert read_everywhere(cluster, "drinks:1") == {"water"}
    for region in cluster.regions:
        ledger = list(map(json.loads, cluster.cli("conflicts", "--table", "drinks", "--json", node=region).splitlines()))
        assert sorted(it["loser"]["value"] for it in ledger) == ["loop", "milk", "new", "new", "tea", "throw"]
        assert {it["rule"] for it in ledger} == {"lua"}


@pytest.mark.parametrize(("table", "rule", "collapsed"), [("joined", joining("+"), 1), ("both", "siblings", 0)], ids=["lua", "siblings"])
def test_a_repeated_change_collapses_the_remaining_keys(cluster, table, rule, collapsed):
    """An interrupted collapse leaves this state: the new rule, and keys with concurrent values."""
    cluster.create_table(table, "--merge", rule)
    conflict(cluster, {f"{table}:1": ("a", "b")})
    alter = ["table", "alter", table, "--merge", rule]
    assert cluster.json(*alter)["collapsed_keys"] == 0
    assert [cluster.json(*alter, "--collapse")["collapsed_keys"] for _ in range(2)] == [collapsed, 0]
    assert read_everywhere(cluster, f"{table}:1") == {"a+b" if collapsed else "b"}


def test_a_dry_run_shows_results_and_failures_and_changes_nothing(cluster, tmp_path):
    cluster.create_table("trial", "--merge", "siblings")
    conflict(cluster, {"trial:1": ("a", "b"), "trial:2": ("throw", "b"), "trial:3": ("loop", "b"), "trial:4": ("c", "c")})
    (file := tmp_path / "join.lua").write_text(joining("+")[4:-1])
    alter = ["table", "alter", "trial", "--merge-file", str(file)]
    text = cluster.cli(*alter, "--dry-run")
    for part in ["3 current conflicts: 1 would read differently, 2 failed", "a+b", "merge:4: cannot merge trial:2"]:
        assert part in text
    assert read_everywhere(cluster, "trial:1") == {"b"}
    cluster.cli(*alter, "--collapse")
    wait_until(lambda: read_everywhere(cluster, "trial:1") == {"a+b"}, "the function has collapsed the values")
    for source, why in [("return (", "merge:1:"), ("return 1", "return function"), ("while true do end", "steps")]:
        file.write_text(source)
        refused = cluster.run(*alter)
        assert refused.returncode != 0 and why in refused.stderr
    file.write_text("--" + "x" * 9000)
    assert "the limit is 8192" in cluster.run(*alter).stderr


@pytest.mark.short
def test_a_function_changes_during_a_partition(cluster):
    cluster.create_table("changed", "--merge", joining("+"))
    conflict(cluster, {"changed:1": ("a", "b")})
    cluster.fault("cut", ASIA)
    wait_until(lambda: cluster.run("table", "alter", "changed", "--merge", joining("&")).returncode == 0, "altered", 60)
    assert [cluster.redis(region).get("changed:1") for region in (EAST, ASIA)] == ["a&b", "a+b"]
    cluster.redis(ASIA).set("changed:2", "c")
    cluster.redis(EAST).set("changed:2", "d")
    cluster.fault("heal")
    cluster.wait_converged()
    wait_until(lambda: [read_everywhere(cluster, f"changed:{n}") for n in (1, 2)] == [{"a&b"}, {"c&d"}], "equal reads")


def test_a_quorum_read_merges_values_that_have_not_been_replicated(cluster):
    cluster.create_table("quorum", "--merge", joining("+"), "--read", "quorum(2)")
    # With this delay, the second write is made before the first arrives, and the read before the second does.
    cluster.fault("cut", ASIA)
    cluster.fault("slow", EAST, WEST, "--rtt-ms", "600")
    east, west, attempts = cluster.redis(EAST), cluster.redis(WEST), iter(range(1000))

    def is_merged() -> bool:
        key = f"quorum:{next(attempts)}"
        return east.set(key, "a") and west.set(key, "b") and east.get(key) == "a+b"

    wait_until(is_merged, "a quorum read returns the merged value")


def test_a_restored_cluster_has_the_function_and_its_inputs(cluster, node, tmp_path):
    cluster.create_table("saved", "--merge", joining("+"))
    conflict(cluster, {"saved:1": ("a", "b")})
    cluster.cli("backup", "--region", EAST, "--to", str(tmp_path / "backup"))
    subprocess.run([node.program, "restore", "--config", node.config, "--from", tmp_path / "backup"], check=True)
    node.start()
    wait_until(lambda: node.redis().get("saved:1") == "a+b", "the restored node merges the values")


def test_one_command_reads_and_one_rewrites_thousands_of_conflicts(cluster):
    """Both exceed their budgets, and continue on a snapshot."""
    cluster.create_table("many", "--merge", joining("+"))
    keys = [f"many:{number}" for number in range(2000)]
    conflict(cluster, dict.fromkeys(keys, ("a", "b")))
    assert cluster.redis(EAST).mget(keys) == ["a+b"] * len(keys)
    script = "for _, key in ipairs(KEYS) do redis.call('APPEND', key, '!') end"
    cluster.redis(WEST).eval(script, len(keys), *keys)
    cluster.wait_converged()
    assert cluster.redis(ASIA).mget(keys) == ["a+b!"] * len(keys)


def records_of(cluster, table: str) -> dict[str, str]:
    events = map(json.loads, cluster.cli("changes", table, "--snapshot").splitlines())
    return {event["key"]: event["value"] for event in events if event["event"] == "record"}


def groups_of(cluster, table: str) -> dict[str, int]:
    cluster.run("report", "create", table, "--table", table, "--group-by", "plan", "--one-record-per-person")
    wait_until(lambda: cluster.run("report", "show", table).returncode == 0, "the report is complete", 120)
    return {group["value"]: group["count"] for group in cluster.json("report", "show", table)["groups"]}


def test_a_feed_has_merged_values_with_their_later_bits(cluster):
    cluster.create_table("fed", "--merge", joining("+"))
    cluster.create_table("bits")
    conflict(cluster, {"fed:1": ("a", "b"), "fed:2": ("throw", "new"), "bits:1": ("x", "a")})
    cluster.redis(EAST).setbit("bits:1", 6, 1)
    assert records_of(cluster, "fed") == {"fed:1": "a+b", "fed:2": "new"}
    assert records_of(cluster, "bits") == {"bits:1": "c"}


@pytest.mark.parametrize("read", [records_of, groups_of])
def test_other_clients_write_while_a_feed_or_a_report_runs_a_slow_function(cluster, read):
    """Each run ends at its limit of processor time. Under the node's lock, one write would wait for all runs."""
    slow = "lua(return function() local s = string.rep('1', 1e5) while true do local _ = tonumber(s) + 1 end end)"
    table, newest = read.__name__.removesuffix("_of"), '{"plan":"pro"}'
    keys = [f"{table}:{number}" for number in range(60)]
    cluster.create_table(table, "--merge", slow)
    conflict(cluster, dict.fromkeys(keys, ("{}", newest)))
    clients, waits = [cluster.redis(region) for region in cluster.regions], []
    with ThreadPoolExecutor() as pool:
        reading = pool.submit(read, cluster, table)
        while not reading.done():
            began = time.monotonic()
            clients[len(waits) % len(clients)].incr("bystander")
            waits.append(time.monotonic() - began)
    assert reading.result() == (dict.fromkeys(keys, newest) if read is records_of else {"pro": len(keys)})
    assert max(waits) < sum(waits) / 3


def test_merged_writes_raise_no_alarm_about_lost_writes(cluster):
    cluster.create_table("kept", "--merge", joining("+"))
    cluster.create_table("lost")
    rounds = iter(range(1000))

    def alarms_after_conflicts() -> str:
        attempt = next(rounds)
        keys = [f"{table}:{attempt}:{number}" for table in ("kept", "lost") for number in range(200)]
        conflict(cluster, dict.fromkeys(keys, ("a", "b")))
        return text if "conflicts:lost" in (text := cluster.run("alarms").stdout) else ""

    assert "conflicts:kept" not in wait_until(alarms_after_conflicts, "the table without a function has an alarm", 90)
