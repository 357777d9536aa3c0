"""A restore leaves out the home region of keys whose transactions across shards were running."""

import re
import shutil
from pathlib import Path

import redis
from harness import wait_until
from restoring import Node, Nodes, lightcone, utc
from splitting import Writer, wait_for_progress
from test_restore_shards import (
    AP,
    EU,
    US,
    add_spares,
    archiving,
    covered,
    destroy,
    slots,
    two_shards,
    wait_restored,
)

# In shard 0 and in shard 1.
PAIRS = [(f"bank:{EU}:{{bar}}{number}", f"bank:{US}:{{foo}}{number}") for number in range(16)]


def is_locked(node: Node, key: str) -> bool:
    try:
        node.redis.get(key)
    except redis.ResponseError:
        return True
    return False


def start_transfers(nodes: Nodes, archive: Path) -> tuple[Node, list[Writer]]:
    [first, *_], [second, *_] = two_shards(nodes, archive, EU, AP)
    first.cli("table", "create", "bank", "--home", "segment(2)", "--ack", "regions(2)", "--failover", "auto")
    # The anchor is in the client's shard.
    writers = [
        Writer(lambda _, it=node.redis, pair=pair: it.pipeline().decr(pair[0]).incr(pair[1]).execute(), pause_s=0)
        for node, pair in zip([first, second] * 8, PAIRS, strict=True)
    ]
    wait_for_progress(writers)
    return first, writers


def test_a_whole_restore_refuses_a_time_with_locks_of_a_missing_region_and_names_another(nodes: Nodes, tmp_path: Path) -> None:
    _, writers = start_transfers(nodes, archive := tmp_path / "archive")
    during = covered(archive, EU, AP)
    for writer in writers:
        writer.stop()
    covered(archive, EU, AP)
    destroy(nodes)
    first = archiving(nodes.init(US), archive)

    def refusal_at(ms: int) -> str:
        done = lightcone("restore", "--config", first.config, "--wait-for", f"{US},{AP}", "--to-time", utc(ms))
        if done.returncode == 0:
            shutil.rmtree(first.data)
        return done.stderr if done.returncode else ""

    # Now and then, no key of that region is locked.
    refusal = next(filter(None, map(refusal_at, range(during, during - 200, -5))))
    assert f"add {EU} to --wait-for" in refusal
    plan = first.restore("--wait-for", f"{US},{AP}", "--to-time", re.findall("--to-time '(.*)'", refusal)[0])
    add_spares(nodes, first.start(), archive, *plan["spares"])
    wait_restored(first)
    for paid, received in PAIRS:
        [amount] = wait_until(lambda key=received: [first.redis.incrby(key, 0)], "the key in us-east is not locked")
        assert int(first.redis.get(paid) or 0) == -amount


def test_other_regions_keys_are_unlocked_and_no_transfer_is_divided(nodes: Nodes, tmp_path: Path) -> None:
    first, writers = start_transfers(nodes, tmp_path / "archive")
    layout, command = slots(first), ("backup", "--region", US, "--to", tmp_path / "backup", "--at", first.url)
    wait_until(lambda: lightcone(*command).returncode == 0, "the backup is taken")
    for writer in writers:
        writer.stop()
    destroy(nodes)
    lower = nodes.init(US).as_shard(0, layout[0])
    upper = nodes.init(US, "--shard-of", str(lower.directory)).as_shard(1, layout[1], lower)
    warnings = ""
    for number, node in enumerate((lower, upper)):
        command = ("restore", "--config", node.config, "--from", tmp_path / "backup" / f"shard-{number}", "--wait-for", "none")
        done = lightcone(*command)
        assert (f"add {EU} to --wait-for" in done.stderr) == bool(done.returncode) and "warning: trans" not in done.stderr
        done = lightcone(*command, "--allow-partial-transactions") if done.returncode else done
        assert done.returncode == 0, done.stderr
        warnings += done.stderr
        node.start()
    for node in (lower, upper):
        nodes.join(node, AP).start()
    received = wait_until(lambda: [upper.redis.incrby(key, 0) for _, key in PAIRS], "the locks are released")
    assert (f"locked keys whose home is {EU}" in warnings) == any(is_locked(lower, key) for key, _ in PAIRS)
    for node in (lower, upper):
        nodes.join(node, EU).start()
    assert wait_until(lambda: [-lower.redis.incrby(key, 0) for key, _ in PAIRS], "the region is back") == received
