"""A restore leaves out the home region of keys whose transactions across shards were running."""

from pathlib import Path

from harness import wait_until
from restoring import Nodes, lightcone
from splitting import Writer, wait_for_progress
from test_restore_shards import AP, EU, US, destroy, slots, two_shards

# In shard 0 and in shard 1.
PAIRS = [(f"bank:{EU}:{{bar}}{number}", f"bank:{US}:{{foo}}{number}") for number in range(16)]


def test_other_regions_keys_are_unlocked_and_no_transfer_is_divided(nodes: Nodes, tmp_path: Path) -> None:
    [first, *_], [second, *_] = two_shards(nodes, tmp_path / "archive", EU, AP)
    first.cli("table", "create", "bank", "--home", "segment(2)", "--ack", "regions(2)", "--failover", "auto")
    # The anchor is in the client's shard.
    writers = [
        Writer(lambda _, it=node.redis, pair=pair: it.pipeline().decr(pair[0]).incr(pair[1]).execute(), pause_s=0)
        for node, pair in zip([first, second] * 8, PAIRS, strict=True)
    ]
    wait_for_progress(writers)
    layout, command = slots(first), ("backup", "--region", US, "--to", tmp_path / "backup", "--at", first.url)
    wait_until(lambda: lightcone(*command).returncode == 0, "the backup is taken")
    for writer in writers:
        writer.stop()
    destroy(nodes)
    lower = nodes.init(US).as_shard(0, layout[0])
    upper = nodes.init(US, "--shard-of", str(lower.directory)).as_shard(1, layout[1], lower)
    for number, node in enumerate((lower, upper)):
        node.restore("--from", tmp_path / "backup" / f"shard-{number}", "--wait-for", "none")
        node.start()
    for node in (lower, upper):
        nodes.join(node, AP).start()
    received = wait_until(lambda: [upper.redis.incrby(key, 0) for _, key in PAIRS], "the locks are released")
    for node in (lower, upper):
        nodes.join(node, EU).start()
    assert wait_until(lambda: [-lower.redis.incrby(key, 0) for key, _ in PAIRS], "the region is back") == received
