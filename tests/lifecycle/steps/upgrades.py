"""Rolling upgrades and restarts."""

from context import Run

from .registry import step


@step(when=lambda run: not run.cluster.is_upgraded, weight=12, before_upgrade=True)
def upgrade(run: Run) -> None:
    """Upgrades some nodes, one at a time, so that other steps can meet a cluster with two releases."""
    old = [node for node in run.cluster.nodes if node.program != run.cluster.program]
    for node in run.random.sample(old, run.random.randint((len(old) + 1) // 2, len(old))):
        node.restart(run.cluster.program)


@step(weight=0.5)
def restart(run: Run) -> None:
    run.random.choice(run.cluster.nodes).restart()
