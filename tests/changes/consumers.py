"""Consumers of a change feed, written by the rules of docs/guides/change-feed.md."""

import json
import os
import subprocess
import urllib.request
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import redis
from harness import wait_until

Event = dict[str, Any]


class Follower:
    """A running `lightcone changes --follow`."""

    def __init__(self, directory: Path, urls: Sequence[str], arguments: Sequence[str]) -> None:
        self.output, self.log = directory / "events", directory / "errors"
        command = [os.environ["LIGHTCONE"], "changes", *arguments, "--follow", "--at", urls[0]]
        command += ["--fallback", ",".join(urls[1:])] if urls[1:] else []
        with self.output.open("w") as output, self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdout=output, stderr=log)

    def events(self, **fields: Any) -> list[Event]:
        lines = self.output.read_text().split("\n")[:-1]
        return [event for event in map(json.loads, lines) if fields.items() <= event.items()]

    def wait_for(self, **fields: Any) -> Event:
        def found() -> list[Event]:
            events = self.events(**fields)
            assert events or self.process.poll() is None, self.log.read_text()
            return events

        return wait_until(found, f"an event with {fields}", timeout_s=90)[0]

    def failure(self) -> str:
        """Waits until the command gives up, and returns its messages."""
        assert self.process.wait(timeout=60) == 1
        return self.log.read_text()

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


def lines(done: subprocess.CompletedProcess[str]) -> list[Event]:
    """The events of a `lightcone changes` that has succeeded."""
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def server_sent(url: str, headers: Mapping[str, str] | None = None) -> Iterator[Event]:
    """The events of a stream, each with the last id as its `cursor`."""
    with urllib.request.urlopen(urllib.request.Request(url, headers=dict(headers or {})), timeout=60) as response:
        assert response.headers["Content-Type"] == "text/event-stream"
        fields: dict[str, str] = {}
        for line in response:
            name, _, value = line.decode().rstrip("\n").partition(": ")
            if name:
                fields[name] = value
            else:
                event = json.loads(fields.pop("data"))
                assert event["event"] == fields.pop("event")
                yield {**event, "cursor": fields.get("id")}


def copy_of(events: Iterable[Event]) -> dict[str, Any]:
    """The table that the records give, in the form of `contents`."""
    copy: dict[str, Event] = {}
    for event in events:
        if event["event"] == "snapshot_begin":
            copy = {key: record for key, record in copy.items() if not is_replaced(record, event)}
        if event["event"] != "record":
            continue
        earlier = copy.pop(event["key"], None)
        if event["type"] == "none":
            continue
        elements = earlier["elements"] if earlier and not event["replace"] and earlier["type"] == event["type"] else {}
        if "range" in event:
            elements = {name: it for name, it in elements.items() if not event["range"][0] <= name < event["range"][1]}
        for element in event.get("elements", []):
            elements[element["name"]] = element["value"]
            if element["value"] is None:
                del elements[element["name"]]
        copy[event["key"]] = {**event, "elements": elements}
    return {key: (record["type"], value_of(record), record.get("expires_ms", -1)) for key, record in copy.items()}


def is_replaced(record: Event, snapshot: Event) -> bool:
    return "slots" not in snapshot or any(first <= record["slot"] <= last for first, last in snapshot["slots"])


def value_of(record: Event) -> Any:
    in_order = [value for _, value in sorted(record["elements"].items())]
    match record["type"]:
        case "string":
            return record["value"]
        case "set":
            return set(record["elements"])
        case "list":
            return in_order
        case "stream":
            return [(it["id"], dict(zip(it["fields"][::2], it["fields"][1::2], strict=True))) for it in in_order]
    return record["elements"]


def contents(client: redis.Redis, table: str) -> dict[str, Any]:
    """The type, value and expiry time of each key, as commands read them."""
    keys, batch = list(set(client.scan_iter(f"{table}:*", count=1000))), client.pipeline(transaction=False)
    readers = {
        "none": batch.get,
        "string": batch.get,
        "hash": batch.hgetall,
        "set": batch.smembers,
        "zset": lambda key: batch.zrange(key, 0, -1, withscores=True),
        "list": lambda key: batch.lrange(key, 0, -1),
        "stream": batch.xrange,
    }
    for key in keys:
        batch.type(key).pexpiretime(key)
    replies = batch.execute()
    for key, kind in zip(keys, replies[::2], strict=True):
        readers[kind](key)
    found = zip(keys, replies[::2], batch.execute(), replies[1::2], strict=True)
    return {key: (kind, dict(value) if kind == "zset" else value, expiry) for key, kind, value, expiry in found}
