"""The checks that run after every step. To add one, write a function and list it in `CHECKS`."""

import json
import re
import time
from collections.abc import Iterator

import redis
import workload
from canary_files import canaries_in
from context import Run
from data import KINDS
from model import ANCHOR, SQL_CANARY
from restoring import moment
from server import Server

# An alarm ends 10 s after its cause. The next steps need not wait for that.
ALARM_GRACE_S = 15


def nodes_converge(run: Run) -> None:
    """In each shard, all nodes are linked and have applied the same writes, and the right nodes vote."""

    def problems(nodes: list[Server]) -> Iterator[str]:
        statuses, regions = {node: node.get("/status") for node in nodes}, len(run.cluster.regions)
        for node, status in statuses.items():
            linked = {peer["node_id"] for peer in status["peers"] if peer["up"]}
            voters = set(status["control_plane"]["voter_nodes"])
            if linked != {other.id for other in nodes} - {node.id}:
                yield f"{node} has links to the nodes {linked}"
            if len(voters) != (regions if regions >= 3 else len(nodes)) or not voters <= {it.id for it in nodes}:
                yield f"{node} has the voters {voters}"
            if not status["takes_writes"] or status["filling"] or status["digest_pending"]:
                yield f"{node} is not ready: {status['trouble'] or status['filling']}"
            if status["applied"] != statuses[nodes[0]]["applied"]:
                yield f"{node} has applied {status['applied']}, and {nodes[0]} {statuses[nodes[0]]['applied']}"

    if run.cluster.is_healthy:
        for shard in run.cluster.shards:
            nodes = run.cluster.select(shard=shard)
            run.until(f"shard {shard} converges", lambda nodes=nodes: list(problems(nodes)))


def records_match(run: Run) -> None:
    """Every node that must serve a key has the model's value."""

    def problems() -> list[str]:
        found = []
        for node in run.cluster.serving:
            found += record_problems(run, node, [key for key in run.model.records if node in run.nodes_for(key)])
        if found:
            workload.recover(run)
        return found and [f"{len(found)} differences", *found[:3]]

    run.until("the records match the model", problems)


def record_problems(run: Run, node: Server, keys: list[str]) -> Iterator[str]:
    records = [run.model.records[key] for key in keys]
    for key, record, reply in zip(keys, records, run.send(node, [it.read for it in records]), strict=True):
        if problem := "an error" if isinstance(reply, redis.ResponseError) else record.problem(reply):
            yield f"{key} at {node}: {problem}; the reply is {str(reply)[:300]}"


def kinds_are_right(run: Run) -> None:
    for kind in KINDS:
        kind.check(run)


def no_reply_leaks(run: Run) -> None:
    """Asks each node for the keys that it must not have, and one node for every route. `Run` inspects the replies."""
    for node in run.cluster.serving:
        excluded = [it.read for key, it in run.model.records.items() if not run.model.table_of(key).allows(node.region)]
        run.send(node, [*excluded, ("KEYS", "*")] if run.cluster.is_healthy else excluded)
    if run.cluster.is_healthy:
        node = run.random.choice(run.cluster.nodes)
        for path, methods in node.get("/v1/openapi.json")["paths"].items():
            if "get" in methods and "{" not in path:
                run.inspect(node.http("GET", path)[1], f"GET {path}", node)


def no_file_leaks(run: Run) -> None:
    """A region's files have only the canaries that it has been allowed to store. Only backups outlast a purge."""
    run.model.note_holders(node.region for node in run.cluster.with_remote)
    for node in run.cluster.with_remote:
        storage = run.cluster.storage(node.region)
        for path, text in canaries_in(node.directory, node.log, storage):
            if text == SQL_CANARY:
                assert node.region == ANCHOR and not run.cluster.is_encrypted, f"{path} contains the restricted SQL row"
            # In a compressed block, the start of a canary can be followed by any byte.
            if text not in run.model.canaries:
                continue
            canary, found = run.model.canaries[text], f"{path} contains the canary {text}"
            assert not run.cluster.is_encrypted, f"{found}, but the node is encrypted"
            assert node.region in canary.holders, f"{found}, but {canary.table} was never placed in {node.region}"
            why = "erased" if canary.is_erased else f"removed from {node.region}"
            may_remain = node.region in canary.unpurged or path.is_relative_to(storage)
            assert may_remain, f"{found}, which was {why} and purged"


def tables_can_change(run: Run) -> None:
    """The catalogue accepts a change, and the change reaches every serving node."""
    if run.cluster.accepts_changes:
        wait_ms, nodes = 1000 + next(run.numbers), run.cluster.serving
        run.random.choice(nodes).cli("table", "alter", "default", "--wait-ms", wait_ms, is_noted=False)
        run.until(
            "a table change reaches every node",
            lambda: [node for node in nodes if node.tables()["default"]["policy"]["wait_ms"] != wait_ms],
        )


def durability_follows(run: Run) -> None:
    """In every shard, a table with the default dials has a primary, and commits by majority if it has three regions."""

    def problems() -> Iterator[str]:
        for node in run.cluster.nodes:
            shown = node.tables()
            for name, table in run.model.tables.items():
                if table.follows and len(run.cluster.nodes) > 1:
                    dials, kind = shown[name]["policy"], "consensus(" if run.has_majority_commits(table) else "home("
                    if not dials["writers"].startswith(kind) or dials["read"] != "strong":
                        yield f"{name} has {dials} at {node}"

    if run.cluster.is_healthy:
        run.until("the tables have the dials that the cluster allows", lambda: list(problems()))


def no_alarm_lasts(run: Run, grace_s: float = ALARM_GRACE_S) -> None:
    """A healthy cluster has no alarm. The steps in `steps/faults.py` wait for the alarms of a broken one."""

    def alarms() -> list[str]:
        active = {(node.name, name): text for node in run.cluster.nodes for name, text in node.alarms().items()}
        active = {alarm: text for alarm, text in active.items() if not reports_expected_failures(run, text)}
        active = {alarm: text for alarm, text in active.items() if not reports_kept_dials(run, text)}
        now = time.monotonic()
        run.alarms_seen = {alarm: run.alarms_seen.get(alarm, now) for alarm in active}
        if active:
            workload.recover(run)
        return [f"{alarm}: {active[alarm]}" for alarm, seen in run.alarms_seen.items() if now - seen >= grace_s]

    if run.cluster.is_healthy:
        run.until("the healthy cluster has no alarm", alarms)
    else:
        run.alarms_seen.clear()


def reports_expected_failures(run: Run, alarm_text: str) -> bool:
    """The alarm `writes` looks back five minutes. It is correct if a fault or a restore failed that many requests."""
    failed = re.search(r"(\d+) of \d+ writes failed", alarm_text)
    since = time.monotonic() - 5 * 60
    return failed is not None and int(failed[1]) <= sum(at > since for at in run.expected_failures)


def reports_kept_dials(run: Run, alarm_text: str) -> bool:
    """The previous release's databases on two nodes keep `ack=local` until the nodes change, as the changelog says."""
    return run.is_from_previous_release and "does not survive the loss of a disk" in alarm_text


def archives_cover_the_present(run: Run) -> None:
    """Every node's archive can restore the present records. That time becomes a restore point."""
    times: list[int] = []

    def uncovered() -> list[Server]:
        times.append(moment())
        # An idle node advances its archive only every 10 s.
        for tag in map(run.cluster.tag_in, run.cluster.shards):
            run.execute(run.cluster.anchor(), ("SET", f"heartbeat:{tag}", times[-1]))
        time.sleep(0.3)
        periods = {node: archived_periods(node) for node in run.cluster.nodes}
        missing = {at: [it for it in periods if not any(a <= at <= b for a, b in periods[it])] for at in times}
        if covered := [at for at in times if not missing[at]]:
            run.add_restore_point(time_ms=covered[0])
            return []
        return min(missing.values(), key=len)

    if run.cluster.is_healthy:
        run.until("the archives cover the present", uncovered)


def archived_periods(node: Server) -> list[tuple[int, int]]:
    listed = json.loads(node.local_cli("restore-points", "--json", is_noted=False))["timelines"]
    own = [it for it in listed if it["node"] == node.id and it.get("shard") in (None, node.shard)]
    return [(it["from_ms"], it["until_ms"]) for it in own if it["from_ms"] and it["until_ms"]]


CHECKS = (
    tables_can_change,
    nodes_converge,
    durability_follows,
    records_match,
    kinds_are_right,
    no_reply_leaks,
    no_file_leaks,
    no_alarm_lasts,
    archives_cover_the_present,
)
