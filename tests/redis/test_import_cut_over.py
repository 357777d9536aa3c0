"""An import ends with success only once its source has stopped taking writes."""

import random
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis
from harness import Cluster
from migration import (
    LIBRARY,
    Following,
    Start,
    assert_same,
    client,
    contents,
    fill,
    random_write,
    transfer,
    url,
)

NOTIFYING = ("--notify-keyspace-events", "EA")
# The source's settings, and the import's options.
METHODS = {"replica": ((), ()), "scan": (NOTIFYING, ("--scan",)), "scan without notifications": ((), ("--scan",))}


@contextmanager
def worker(port: int, command: Callable[[int], tuple[object, ...]] = lambda _: ("INCR", "orders")) -> Iterator[None]:
    """A forgotten client."""
    stop, connection = threading.Event(), client(port)

    def write() -> None:
        for number in range(100_000):
            connection.execute_command(*command(number))
            if stop.wait(0.05):
                return

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@pytest.mark.parametrize("method", [pytest.param("replica", marks=pytest.mark.short), "scan", "scan without notifications"])
def test_the_cut_over_waits_for_a_forgotten_worker(start_redis: Start, target: int, stack: ExitStack, method: str):
    settings, options = METHODS[method]
    source = start_redis(*settings)
    with worker(source):
        following = Following(stack, source, target, *options)
        following.wait_ready()
        following.process.terminate()
        for _ in range(3):
            assert not following.wait_for(lambda line: line["counts"]["source_is_active"])["ready"]
    assert not following.result(0)["counts"]["source_is_active"]
    assert_same(contents(source), contents(target))


@pytest.mark.parametrize("method", METHODS)
def test_an_import_that_does_not_wait_fails(start_redis: Start, target: int, stack: ExitStack, method: str):
    settings, options = METHODS[method]
    source = start_redis(*settings)
    with worker(source):
        result = transfer("import", "--from", url(source), "--to", url(target), *options, status=1)
        assert "still takes writes" in result["errors"][0]
        following = Following(stack, source, target, *options)
        following.wait_ready()
        following.process.terminate()
        following.wait_for(lambda line: line["counts"]["source_is_active"])
        assert "still takes writes" in following.cut_over(status=1)["errors"][0]


@pytest.mark.parametrize("method", ["replica", "scan"])
def test_deletions_are_writes_but_expiries_and_other_keys_are_not(start_redis: Start, target: int, method: str):
    settings, options = METHODS[method]
    source = start_redis(*settings)
    client(source).eval("for n = 0, 999 do redis.call('SET', 'a:' .. n, 1) redis.call('SET', 'a:t' .. n, 1, 'PX', 50 * n + 1) end", 0)
    command = ("import", "--from", url(source), "--to", url(target), "--match", "a:*", *options)
    with worker(source):
        transfer(*command)
    with worker(source, lambda number: ("DEL", f"a:{number}")):
        assert "still takes writes" in transfer(*command, status=1)["errors"][0]


def test_libraries_that_cannot_be_read_fail_the_import(start_redis: Start, target: int):
    source = start_redis()
    client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    client(source).execute_command("ACL", "SETUSER", "default", "-function")
    assert "+function|list" in transfer("import", "--from", url(source), "--to", url(target), "--scan", status=1)["errors"][0]


@pytest.mark.parametrize("method", ["replica", "scan", "file"])
def test_the_default_table_is_imported_outside_its_home(
    start_redis: Start, start_cluster: Callable[..., Cluster], stack: ExitStack, tmp_path: Path, method: str
):
    cluster = start_cluster(options=["--rtt-scale", "0.3"], keys="consistent")
    source, target = start_redis(*NOTIFYING), cluster.resp_port("eu-west")
    fill(source)
    client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    if method == "file":
        client(source).execute_command("SAVE")
        result = transfer("import", "--from", tmp_path / str(source) / "dump.rdb", "--to", url(target))
    else:
        following = Following(stack, source, target, *METHODS[method][1])
        following.wait_ready()
        dice, databases = random.Random(1), [client(source), client(source, 3)]
        for _ in range(1000):
            with suppress(redis.ResponseError):
                dice.choice(databases).execute_command(*random_write(dice))
        result = following.cut_over()
    assert result["warnings"] == []
    assert_same(contents(source), contents(cluster.resp_port("us-east")))
    assert client(target).execute_command("FCALL", "answer", 0) == 42
