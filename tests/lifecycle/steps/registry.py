"""The decorator that makes a function a step."""

from collections.abc import Callable
from dataclasses import dataclass

from context import Run

Action = Callable[[Run], None]
# The most nodes that a step may leave running.
NODES_MAX = 7


@dataclass
class Step:
    action: Action
    # Whether the step is possible. It may read the model and `run.cluster`, but must not ask a node.
    when: Callable[[Run], object] = lambda run: True
    weight: float = 1
    # Whether background clients write during the step.
    under_load: bool = True
    during_faults: bool = False
    # Whether the step may run while a node has the previous release, whose known faults it must not trigger.
    before_upgrade: bool = False

    def is_possible(self, run: Run) -> bool:
        is_allowed = (self.during_faults or run.cluster.is_healthy) and (self.before_upgrade or run.cluster.is_upgraded)
        return is_allowed and bool(self.when(run))


STEPS: dict[str, Step] = {}


def step(**options: object) -> Callable[[Action], Action]:
    """Registers a step under its function's name. `options` are fields of `Step`."""

    def register(action: Action) -> Action:
        STEPS[action.__name__] = Step(action, **options)
        return action

    return register
