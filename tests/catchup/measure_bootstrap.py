"""How fast an empty region gets a million records over 1 Gbit/s and 80 ms, and what clients of the other regions notice.

    LIGHTCONE=target/release/lightcone pytest -s tests/catchup/measure_bootstrap.py [--records 1000000]

It also prints two figures that depend less on the machine's load: the processor time, and the time in relation to the same
bytes as a few large values. No check runs this file.
"""

import mmap
import os
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from harness.servers import Server, storage_sizes
from regions import Scene, entries_applied, write_records

# A key of 15 and a value of 145 bytes.
RECORD_BYTES = 160
LINE_BYTES_PER_S = 125_000_000
ONE_WAY_MS = 40
ROUNDS = 3
ROUNDS_ALONE = 5
BEFORE_S = 5
LARGE_BYTES = 1 << 20
LARGE_KEYS = 16
# More than an empty region takes for the records until they are in its store.
WARM_BYTES = 2 << 30
HUGE_PAGE_BYTES = 2 << 20
CPUS = sorted(os.sched_getaffinity(0))
TICKS_PER_S = os.sysconf("SC_CLK_TCK")


@pytest.mark.timeout(3600)
def test_bootstrap(scene: Scene, pytestconfig: pytest.Config) -> None:
    us, eu, ap = scene.nodes
    shutil.copytree(ap.data, ap.directory / "empty")
    lines(scene)
    scene.servers.set("storage", **storage_sizes(256, 64, 512))
    for node in (us, eu):
        node.set("storage", journal_retain_bytes=4 << 30)
    scene.start(us, eu)
    many = pytestconfig.getoption("records") or 1_000_000
    write_records(us, range(many))
    scene.wait_until(lambda: eu.status()["digest"] == us.status()["digest"], "both others have all records", 300)
    # Regions have machines of their own; here they take each other's CPU, unless the one that writes has one for itself.
    rounds = {"alone": [], "writes_elsewhere": [], "writes_at_source": [], "writes_elsewhere_on_shared_cpus": []}
    for name, told in rounds.items():
        writes = {"alone": None, "writes_at_source": us}.get(name, eu)
        for _ in range(ROUNDS if writes else ROUNDS_ALONE):
            told.append(once(scene, many, writes, apart=not name.endswith("shared_cpus")))
            print(f"{name}: {told[-1]}", flush=True)
    figures = {"records": many, "record_bytes": RECORD_BYTES, "line_bytes_per_s": LINE_BYTES_PER_S, "rounds": rounds}
    share = statistics.median(each["share_of_line"] for each in rounds["alone"])
    figures["share_of_line"] = share
    for name in list(rounds)[1:]:
        figures[name] = statistics.median(each["writes_kept"] for each in rounds[name])
    for what in ("seconds", "cpu_s_per_million_source", "cpu_s_per_million_receiver"):
        figures[what] = round(statistics.median(each[what] for each in rounds["alone"]), 2)
    # At the end, as what it leaves to be written would be in the way of the others.
    scene.start(ap)
    figures["plain_stream_seconds"] = round(by_journal(scene, us, ap, many * RECORD_BYTES), 2)
    figures["times_a_plain_stream"] = round(figures["seconds"] / figures["plain_stream_seconds"], 2)
    # Figures, not claims: they depend on what else this machine does.
    print(f"{many} records of {RECORD_BYTES} bytes took {share:.0%} of the line (median of {ROUNDS_ALONE}; 60 % is wanted)")
    print(f"a third region executed {figures['writes_elsewhere']:.0%} of its usual writes meanwhile, the one that sent the records")
    print(f"{figures['writes_at_source']:.0%} (medians of {ROUNDS}; 70 % are wanted), each with CPUs of its own, as on a machine of its own;")
    print(f"the third region {figures['writes_elsewhere_on_shared_cpus']:.0%} where all have to share {len(CPUS)}")
    source, receiver = figures["cpu_s_per_million_source"], figures["cpu_s_per_million_receiver"]
    print(f"a million records cost the source {source} s and the receiver {receiver} s of CPU")
    print(f"it took {figures['times_a_plain_stream']} times as long as the same bytes as large values by the journal")
    scene.assert_healthy()


def lines(scene: Scene) -> None:
    """Everybody as far from everybody; the one with the records is a little nearer to the one without."""
    for one in scene.nodes:
        for other in scene.nodes:
            if one is not other:
                far = ONE_WAY_MS + (5 if scene.nodes[0] not in (one, other) else 0)
                line = {"one_way_ms": far, "jitter_ms": 0.0, "bandwidth_bytes_per_s": LINE_BYTES_PER_S}
                one.set_link(other, **line)


def once(scene: Scene, many: int, writes: Server | None, apart: bool) -> dict[str, Any]:
    """From nothing to everything, while clients write somewhere; `apart`: that node and its clients have half of the CPUs for themselves."""
    us, eu, ap = scene.nodes
    shutil.rmtree(ap.data)
    shutil.copytree(ap.directory / "empty", ap.data)
    # A node that recognizes its directory as a copy accepts no writes.
    instance = ap.data / "instance"
    instance.write_text(instance.read_text().split()[0] + "\n")
    (ap.data / "place").unlink(missing_ok=True)
    writer = Writer(writes) if writes else None
    if apart and writer:
        keep_to([process_of(writes), writer.process.pid], CPUS[: len(CPUS) // 2])
        keep_to([process_of(us if writes is eu else eu)], CPUS[len(CPUS) // 2 :])
    before = writer.rates(BEFORE_S) if writer else []
    memory = warm_memory()
    ap.spawn()
    if apart and writer:
        keep_to([process_of(ap)], CPUS[len(CPUS) // 2 :])
    began, seen, rates, cost = None, [], [], (0.0, 0.0)
    last, executed = time.monotonic(), writer.executed() if writer else 0
    deadline = last + 300
    while time.monotonic() < deadline:
        time.sleep(0.1)
        now, keys = time.monotonic(), keys_of(ap)
        if not keys:
            cost = (cpu_s(us), cpu_s(ap))
        if began is None and keys:
            began = now - 0.1
            memory.close()
        seen.append((now, keys))
        if writer and (not began or now - last >= 0.5):
            more = writer.executed()
            rates += [(more - executed) / (now - last)] if began else []
            last, executed = now, more
        if keys >= many:
            break
    took = seen[-1][0] - began
    cost = (cpu_s(us) - cost[0], cpu_s(ap) - cost[1])
    if writer:
        writer.end()
    keep_to([process_of(us), process_of(eu)], CPUS)
    scene.wait_until(lambda: ap.status()["digest"] == us.status()["digest"] == eu.status()["digest"], "all regions have the same digest", 120)
    ap.stop()
    per_s = many * RECORD_BYTES / took
    told = {"seconds": round(took, 2), "mb_per_s": round(per_s / 1e6, 1), "share_of_line": round(per_s / LINE_BYTES_PER_S, 3)}
    if not writer:
        each = [round(seconds * 1e6 / many, 2) for seconds in cost]
        told |= {"cpu_s_per_million_source": each[0], "cpu_s_per_million_receiver": each[1]}
    if writer:
        usual, meanwhile = statistics.median(before), statistics.median(rates or [0])
        told |= {"writes_before": round(usual), "writes_meanwhile": round(meanwhile), "writes_kept": round(meanwhile / usual, 3)}
    return told


def warm_memory() -> mmap.mmap:
    """Memory that was used lately; let go of it when it is needed.

    The host of a virtual machine may give it memory only at first use, and take back what is free for two seconds: a page of 2 MiB then
    takes milliseconds, which no server that has been up for a while sees."""
    memory = mmap.mmap(-1, WARM_BYTES, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    memory.madvise(mmap.MADV_HUGEPAGE)
    for at in range(0, WARM_BYTES, HUGE_PAGE_BYTES):
        memory[at] = 1
    return memory


def by_journal(scene: Scene, source: Server, receiver: Server, many_bytes: int) -> float:
    """Seconds for so many bytes as a few large values."""
    to = source.redis(socket_timeout=60)
    value, many = os.urandom(LARGE_BYTES), many_bytes // LARGE_BYTES
    wanted = entries_applied(receiver) + many
    began = time.monotonic()
    for at in range(0, many, LARGE_KEYS):
        pipe = to.pipeline(transaction=False)
        for number in range(min(many - at, LARGE_KEYS)):
            pipe.set(f"large:{number}", value)
        pipe.execute()
    scene.wait_until(lambda: entries_applied(receiver) >= wanted, "large values are there", 120)
    took = time.monotonic() - began
    to.delete(*[f"large:{number}" for number in range(LARGE_KEYS)])
    scene.wait_until(lambda: receiver.status()["digest"] == source.status()["digest"], "and gone again")
    return took


def process_of(node: Server) -> int:
    assert node.process is not None, "it runs"
    return node.process.pid


def keep_to(processes: list[int], cpus: list[int]) -> None:
    """Lets all threads of some processes run on these CPUs alone."""
    for process in processes:
        for thread in Path(f"/proc/{process}/task").iterdir():
            os.sched_setaffinity(int(thread.name), cpus)


def cpu_s(node: Server) -> float:
    """CPU seconds that a node has used in this life."""
    fields = Path(f"/proc/{process_of(node)}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_PER_S


def keys_of(node: Server) -> int:
    try:
        return int(node.status()["keys"])
    except OSError:
        return 0


class Writer:
    """A few clients in a process of their own, each waiting for its answer."""

    def __init__(self, node: Server) -> None:
        self.node = node
        command = [sys.executable, str(Path(__file__).with_name("busy.py")), str(node.port)]
        self.process = subprocess.Popen(command)
        time.sleep(1)

    def rates(self, seconds: int) -> list[float]:
        """Writes per second that the node executed, second by second."""
        found, last, executed = [], time.monotonic(), self.executed()
        for _ in range(2 * seconds):
            time.sleep(0.5)
            now, more = time.monotonic(), self.executed()
            found.append((more - executed) / (now - last))
            last, executed = now, more
        return found

    def executed(self) -> int:
        return int(self.node.status()["counters"]["entries_decided"])

    def end(self) -> None:
        self.process.kill()
        self.process.wait()
