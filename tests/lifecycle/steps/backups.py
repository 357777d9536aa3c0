"""One-time backups. Every node also has an archive, whose restore points `invariants.py` records."""

import invariants
import workload
from context import Run
from model import ANCHOR

from .registry import step


@step(weight=1.5, under_load=False, before_upgrade=True)
def back_up(run: Run) -> None:
    """Backs up every region, often with writes in between. The anchor region is last, so it has the newest records."""
    backups, is_staggered = {}, run.random.random() < 0.6
    for region in reversed(run.cluster.regions):
        if region == ANCHOR and is_staggered:
            workload.write_round(run)
            invariants.nodes_converge(run)
        directory, kind = run.cluster.storage(region, "backups"), run.random.choice([(), ("--incremental",)])
        run.random.choice(run.cluster.select(region)).cli("backup", "--region", region, "--to", directory, *kind)
        for shard in range(run.cluster.shards):
            chain = directory / f"shard-{shard}" if run.cluster.shards > 1 else directory
            backups[region, shard] = max(chain.glob("[0-9][0-9][0-9][0-9]"))
    run.add_restore_point(backups=backups)
