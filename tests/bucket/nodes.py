"""Settings and data for the nodes of these tests."""

import hashlib
import json
import secrets
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness import Node, wait_until
from harness.pipeline import Command, Pipeline
from seaweedfs import SeaweedFs

SMALL = {"dirty_bytes_max": 1 << 20, "cache_bytes": 1 << 20, "journal_segment_bytes": 1 << 20}


def configure(node: Node, **sections: dict[str, Any]) -> None:
    """Replaces the sections of an earlier call."""
    text = node.config.read_text().partition("\n# test\n")[0] + "\n# test\n"
    for name, settings in sections.items():
        text += f"[{name}]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
    node.config.write_text(text)


def restart(node: Node) -> None:
    """Flushes the records, and empties the caches in memory."""
    node.stop()
    node.start()


def region_key(file: Path) -> dict[str, Any]:
    """The section `[encryption]`, with a new key."""
    file.touch(mode=0o600)
    file.write_text(secrets.token_hex(32))
    return {"provider": "file", "key_file": str(file)}


def traces(node: Node, s3: SeaweedFs, prefix: str, *texts: str) -> list[str]:
    """The objects and the node's files that contain any of the texts."""
    found = s3.contents(prefix)
    for path in node.directory.rglob("*"):
        with suppress(FileNotFoundError, IsADirectoryError):
            found[str(path)] = path.read_bytes()
    return [name for name, content in found.items() if any(text.encode() in content for text in texts)]


def refusal(node: Node, *options: str) -> str:
    """The message of a start that must fail."""
    command = [node.program, "server", "--config", node.config, *options]
    done = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    assert done.returncode != 0 and "panicked" not in done.stderr, done.stderr
    return " ".join(done.stderr.split())


def value(number: int, size: int = 1000) -> str:
    return hashlib.shake_128(b"%d" % number).hexdigest(size // 2)


def run_batch(node: Node, commands: list[Command]) -> list[Any]:
    """Repeats the batch while the bucket times out, as SeaweedFS does on a busy machine."""
    for _ in range(10):
        with Pipeline(node.port) as pipeline:
            try:
                return pipeline.run(commands)
            except AssertionError as error:
                if "the bucket does not respond" not in str(error):
                    raise
    raise AssertionError("the bucket has timed out ten times")


def fill(node: Node, count: int, size: int = 1000) -> None:
    for start in range(0, count, 200):
        run_batch(node, [("SET", f"key:{n}", value(n, size)) for n in range(start, min(start + 200, count))])


def check(node: Node, numbers: range, size: int = 1000) -> None:
    for start in range(0, len(numbers), 200):
        part = numbers[start : start + 200]
        assert run_batch(node, [("GET", f"key:{n}") for n in part]) == [value(n, size).encode() for n in part]


def status(node: Node) -> dict[str, Any]:
    return node.http("GET", "/status")[1]


def wait_equal(*nodes: Node) -> None:
    def is_equal() -> bool:
        states = [status(node) for node in nodes]
        same = all(state[name] == states[0][name] for state in states for name in ("applied", "digest", "keys"))
        return same and not any(state["digest_pending"] for state in states)

    wait_until(is_equal, "the nodes have the same records", timeout_s=90)
