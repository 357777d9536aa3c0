"""Imports 1,000,000 keys of all types while the source takes 1,000 writes a second, by replication and by scan.

`KEYS` and `RATE` set other numbers; an unoptimised build needs both lower.
"""

import os
import re
import threading
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import Node, wait_until
from harness.ports import port_block
from migration import Following, client, running_redis

KEYS = int(os.environ.get("KEYS", "1000000"))
RATE = int(os.environ.get("RATE", "1000"))
# Of ten keys, four are strings of 100 bytes, one of them with an expiry, and six are collections of five elements.
FILL = """
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key, kind, text = 'key:' .. n, n % 10, string.sub(redis.sha1hex(n), 1, 20)
  if kind < 4 then redis.call('set', key, redis.sha1hex(n) .. redis.sha1hex(-n) .. text) end
  if kind == 3 then redis.call('expire', key, 86400) end
  for at = 1, kind < 4 and 0 or 5 do
    if kind < 6 then redis.call('hset', key, 'field' .. at, text)
    elseif kind == 6 then redis.call('rpush', key, text)
    elseif kind == 7 then redis.call('sadd', key, at .. text)
    elseif kind == 8 then redis.call('zadd', key, at, at .. text)
    else redis.call('xadd', key, '*', 'field', text) end
  end
end"""


def write(port: int, stop: threading.Event) -> None:
    source, began = client(port), time.monotonic()
    for step in range(30_000):
        pipeline = source.pipeline(transaction=False)
        for at in range(5):
            base = (step * 5 + at) * 7919 % (KEYS // 10) * 10
            pipeline.hincrby(f"key:{base + 4}", "count").rpush(f"key:{base + 6}", step)
        pipeline.execute()
        if stop.wait(max(0, began + step * 10 / RATE - time.monotonic())):
            return


@pytest.mark.parametrize("method", ["replication", "scan"])
def test_a_million_keys_under_load(server: Node, tmp_path: Path, method: str):
    wait_until(lambda: server.redis().rpush("ready", 1) and server.redis().delete("ready"), "the node takes lists")
    with ExitStack() as stack:
        port = stack.enter_context(port_block())
        stack.enter_context(running_redis(tmp_path / "source", port))
        for first in range(0, KEYS, 10_000):
            client(port).execute_command("EVAL", FILL, 0, first, first + 9999)
        if method == "scan":
            client(port).config_set("notify-keyspace-events", "EA")
            client(port).execute_command("ACL", "SETUSER", "default", "-psync")
        stop = threading.Event()
        writer = threading.Thread(target=write, args=(port, stop))
        writer.start()
        stack.callback(stop.set)
        began, following = time.monotonic(), Following(stack, port, server.port)
        following.wait_ready(phase="verifying")
        copied_s = time.monotonic() - began
        ready = following.wait_ready()
        ready_s = time.monotonic() - began
        peak_kib = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{following.process.pid}/status").read_text())[1])
        stop.set()
        writer.join()
        began = time.monotonic()
        counts = following.cut_over()["counts"]
        print(f"\n{KEYS} keys by {method}: copied after {copied_s:.1f} s, verified after {ready_s:.1f} s, lag {ready['lag_ms']} ms")
        print(f"cut-over {time.monotonic() - began:.2f} s, peak memory of the import {peak_kib >> 10} MiB, {counts}")
        assert counts["repaired"] == 0 and server.redis().dbsize() == KEYS
