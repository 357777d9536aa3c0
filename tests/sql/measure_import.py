"""Measures an import from PostgreSQL. Run it by name, with `-s` and a release build. `MEASURE_SCALE` is pgbench's scale."""

import os
import re
import signal
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest
from databases import PROGRAMS, running_postgresql
from importing import Import, create_source, source_server

SCALE = os.environ.get("MEASURE_SCALE", "10")
SECONDS = 30


def rate(output: str) -> float:
    return float(re.search(r"tps = ([\d.]+)", output)[1])


@pytest.mark.timeout(3600)
def test_copy_follow_and_cut_over(lightcone):
    with source_server() as server, running_postgresql(server.port + 1, is_durable=True) as peer:
        source = create_source(server, "shop")
        source.run("pgbench", "-is", SCALE)
        load = f"{PROGRAMS}/pg_dump -O {source.url} | {PROGRAMS}/psql -Xq -v ON_ERROR_STOP=1 {peer.create('shop').url}"
        began = time.monotonic()
        subprocess.run(load, shell=True, stdout=subprocess.DEVNULL, check=True)
        dumped = time.monotonic() - began
        copied = Import(source, replace(lightcone, name="copy")).result()["seconds"]
        print(f"\nscale {SCALE}: copied and verified in {copied:.1f} s; pg_dump | psql {dumped:.1f} s; {copied / dumped:.1f}x (target: 2x)")

        top = rate(source.run("pgbench", "-n", "-c8", "-j2", "-T10"))
        with Import(source, replace(lightcone, name="shop"), "--follow") as running:
            running.wait_ready()
            known = len(running.lines)
            half = rate(source.run("pgbench", "-n", "-c8", "-j2", f"-T{SECONDS}", f"-R{top / 2}"))
            stopped, lags = time.monotonic(), [line["lag_ms"] for line in running.lines[known:]]
            peak = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{running.process.pid}/status").read_text())[1]
            running.process.send_signal(signal.SIGTERM)
            running.wait_for("applications may switch", lambda line: line["may_switch"])
            pause = time.monotonic() - stopped
            running.result()
        print(f"following {half:.0f} of at most {top:.0f} transactions/s: lag at most {max(lags)} ms, at the end {lags[-1]} ms")
        print(f"pause {pause:.1f} s (target: 5 s); ended after {time.monotonic() - stopped:.1f} s; peak memory {int(peak) >> 10} MiB")
