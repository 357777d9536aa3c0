"""Requests that carry the id of an earlier one."""

from context import Run

from .credentials import enabled_users
from .registry import step


@step(during_faults=True, under_load=False, before_upgrade=True)
def retry_requests(run: Run) -> None:
    """Repeats each key's last write at any node. The records show if one is executed twice."""
    for key, record in run.model.records.items():
        if record.last_write and (nodes := run.nodes_for(key)):
            request_id, command = record.last_write
            run.execute(run.random.choice(nodes), command, request_id)


@step(weight=0.7, under_load=False)
def reuse_request_ids(run: Run) -> None:
    """Any user in any region sends another write with a used id. It may be refused, but its reply must not leak."""
    for record in run.model.records.values():
        if record.last_write and record.idempotent_write:
            node, user = run.random.choice(run.cluster.nodes), run.random.choice([None, *enabled_users(run)])
            run.send(node, [("WITH", "ID", record.last_write[0], *record.idempotent_write)], user)
