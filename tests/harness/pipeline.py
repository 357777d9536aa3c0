"""A minimal Redis client for long pipelines and large replies, for which redis-py would be the bottleneck."""

import socket
from collections.abc import Sequence
from typing import Any, Self

Command = Sequence[object]


class Pipeline:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), 120)
        self.replies = self.socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.replies.close()
        self.socket.close()

    def run(self, commands: Sequence[Command]) -> list[Any]:
        """Sends all commands, then reads their replies. An error reply raises an exception."""
        self.socket.sendall(b"".join(map(encoded, commands)))
        return [self.read() for _ in commands]

    def read(self) -> Any:
        line = self.replies.readline().rstrip()
        kind, rest = line[:1], line[1:]
        assert kind not in (b"-", b""), rest.decode() or "the connection was closed"
        if kind == b"$":
            return None if rest == b"-1" else self.replies.read(int(rest) + 2)[:-2]
        if kind == b"*":
            return [self.read() for _ in range(int(rest))]
        return int(rest) if kind == b":" else rest


def encoded(command: Command) -> bytes:
    words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
