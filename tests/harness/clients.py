"""Single commands and sessions over the Redis protocol, for tests that assert on errors and receipts."""

from typing import Any, Self

import redis

from .cluster import Cluster
from .waiting import wait_until


class Session:
    """One connection, and so one session."""

    def __init__(self, cluster: Cluster, node: str) -> None:
        self.redis = cluster.redis(node, single_connection_client=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.redis.close()

    def call(self, *words: str | int) -> Any:
        return self.redis.execute_command(*words)

    def error(self, *words: str | int) -> str:
        """The error reply of a command that must fail."""
        try:
            reply = self.call(*words)
        except redis.ResponseError as error:
            return str(error)
        raise AssertionError(f"{words} succeeds: {reply!r}")

    def receipt(self) -> dict[str, Any]:
        """How the previous command was executed."""
        fields = self.call("RECEIPT", "LAST")
        return dict(zip(fields[::2], fields[1::2], strict=True))


def call(cluster: Cluster, node: str, *words: str | int) -> Any:
    """Runs a command in a new session."""
    with Session(cluster, node) as session:
        return session.call(*words)


def error(cluster: Cluster, node: str, *words: str | int) -> str:
    """The error reply of a command that must fail in a new session."""
    with Session(cluster, node) as session:
        return session.error(*words)


def wait_reply(cluster: Cluster, nodes: list[str], expected: Any, *words: str | int) -> None:
    """Waits until a command has this reply on each of the nodes."""
    for node in nodes:

        def has_reply(node: str = node) -> bool:
            if (reply := call(cluster, node, *words)) != expected:
                # `wait_until` retries after this error, and reports the last one.
                raise OSError(f"the reply is {reply!r:.500}")
            return True

        wait_until(has_reply, f"{node} replies {expected!r:.200} to {words!r:.200}")
