"""What people watch, in a world of three regions: the overview, alarms, figures and costs, over HTTP and as commands; and the files for Prometheus and
Grafana, judged by promtool."""

import argparse
import json
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any
from urllib.parse import quote

sys.path.insert(0, str(Path(__file__).parents[1]))

import redis
from alert_rules import check_rules
from checks import Checks
from polling import TIMEOUT_S, comes
from world import World


class Watched:
    """The first region's HTTP API, and the commands that use it."""

    def __init__(self, world: World) -> None:
        self.world, self.port = world, world.regions[0].http_port

    def ask(self, method: str, path: str, body: object = None) -> Any:
        """The answer as JSON; a refusal is one, too."""
        data = None if body is None else json.dumps(body).encode()
        url = f"http://127.0.0.1:{self.port}{path}"
        request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT_S) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as refused:
            return json.load(refused)

    def run(self, *words: str) -> str:
        """A command's output; anything but success is an error."""
        command = [self.world.lightcone, *words, "--at", f"http://127.0.0.1:{self.port}"]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout

    def alarms(self) -> dict[str, Any]:
        return {alarm["id"]: alarm for alarm in self.ask("GET", "/v1/alarms")["alarms"]}

    def link(self, to: str) -> dict[str, Any]:
        """The link from the first region, as that one measures it."""
        links = self.ask("GET", "/v1/overview")["links"]
        return next(link for link in links if (link["from"], link["to"]) == (self.world.regions[0].name, to))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--world", type=Path, required=True, help="the running world, as `cargo xtask` describes it")
    form = parser.add_mutually_exclusive_group(required=True)
    form.add_argument("--promtool", type=Path, help="the program of that name")
    form.add_argument("--short", action="store_true", help="leave out the files for Prometheus and Grafana")
    options = parser.parse_args()
    world, checks = World.described_in(options.world), Checks()
    watched = Watched(world)
    overview(watched, checks)
    commands(watched, checks)
    cut(watched, checks)
    costs(watched, checks)
    if not options.short:
        prometheus(watched, options.promtool, checks)
    print(checks.total())
    return 1 if checks.failed else 0


def overview(watched: Watched, checks: Checks) -> None:
    names = {region.name for region in watched.world.regions}
    # Reports of the others come once somebody has looked.

    def complete() -> bool:
        links = watched.ask("GET", "/v1/overview")["links"]
        return len(links) == len(names) * (len(names) - 1) and all(link["up"] and link["rtt_ms"] for link in links)

    checks.hold(comes(complete), "every link is shown from both of its ends")
    seen = watched.ask("GET", "/v1/overview")
    checks.hold({region["name"] for region in seen["regions"]} == names, "every region is shown")
    checks.hold(comes(lambda: all(each["reachable"] for each in watched.ask("GET", "/v1/overview")["regions"])), "all can be reached")
    far = [link for link in seen["links"] if link["floor_ms"] > 1]
    checks.hold(bool(far) and all(link["rtt_ms"] >= link["floor_ms"] for link in far), "no link is faster than light")
    checks.hold(comes(lambda: watched.alarms() == {}), "no alarm is active")
    took = timed(lambda: watched.ask("GET", "/v1/overview"))
    print(f"       the overview takes {1000 * took:.0f} ms")


def timed(run: Any) -> float:
    """The median of a few runs, seconds."""
    times = []
    for _ in range(9):
        start = time.perf_counter()
        run()
        times.append(time.perf_counter() - start)
    return sorted(times)[4]


def commands(watched: Watched, checks: Checks) -> None:
    """Runs commands in a region of choice."""
    far = watched.world.regions[1].name
    done = watched.ask("POST", "/v1/commands", {"words": ["SET", "watched:1", "x"], "region": far, "ack": "regions(2)"})
    checks.hold((done["region"], done["reply"]) == (far, "OK"), f"a command runs in {far}")
    checks.hold(done["receipt"]["level"].startswith("regions(2)"), "its receipt says who held the write")
    wrong = watched.ask("POST", "/v1/commands", {"words": ["LPUSH", "watched:1", "x"], "region": far})
    checks.hold("WRONGTYPE" in wrong["reply"]["error"], "a refusal is a reply, too")
    nowhere = watched.ask("POST", "/v1/commands", {"words": ["PING"], "region": "atlantis"})
    checks.hold(nowhere["code"] == "not_found", "a region that nobody knows is refused")


def cut(watched: Watched, checks: Checks) -> None:
    """Cuts a region off: it is seen at once, and told of a little later."""
    lost = watched.world.regions[1].name
    alarm = f"region-lost:{lost}"
    watched.ask("POST", "/v1/world/orders", {"order": "cut", "a": lost})
    start = time.monotonic()
    checks.hold(comes(lambda: not watched.link(lost)["up"]), f"a cut is seen after {time.monotonic() - start:.1f} s")
    checks.hold(comes(lambda: alarm in watched.alarms()), f"the alarm comes after {time.monotonic() - start:.1f} s")
    listed = watched.run("alarms")
    checks.hold(alarm in listed and "critical" in listed, "`lightcone alarms` lists it")
    checks.hold("CRITICAL" in watched.run("top", "--once").splitlines()[0], "`lightcone top` begins with it")
    silenced = watched.run("alarms", "silence", alarm, "--for", "10m")
    checks.hold("silenced until" in silenced and "no alarm" in watched.run("top", "--once"), "it can be silenced")
    again = watched.ask("DELETE", f"/v1/alarms/{quote(alarm, safe='')}/silence")
    checks.hold(again["silenced_until_ms"] is None, "and told of again")
    watched.ask("POST", "/v1/world/orders", {"order": "heal", "a": None, "b": None})
    checks.hold(comes(lambda: watched.alarms() == {}), "it is over once the link is back")


def costs(watched: Watched, checks: Checks) -> None:
    client = redis.Redis(port=watched.world.regions[0].resp_port)
    for number in range(100):
        client.set(f"watched:{number}", "x" * 100)

    def sent() -> dict[str, Any]:
        tables = {table["table"]: table for table in watched.ask("GET", "/v1/cost")["tables"]}
        return tables.get("default", {"writes": 0, "bytes": 0})

    checks.hold(comes(lambda: sent()["writes"] >= 100), "writes are counted for their table")
    checks.hold(comes(lambda: sent()["bytes"] > 100 * 100 * 2), "their bytes count for each other region")
    checks.hold("default" in watched.run("cost", "--price-per-gb", "0.09"), "`lightcone cost` shows them")
    figures = watched.ask("GET", "/v1/figures")
    lengths = {len(figure["values"]) for figure in figures["figures"]}
    checks.hold((lengths, figures["step_ms"]) == ({1440}, 60_000), "each figure has a value for each minute of a day")


def prometheus(watched: Watched, promtool: Path, checks: Checks) -> None:
    with urllib.request.urlopen(f"http://127.0.0.1:{watched.port}/metrics") as answer:
        metrics = answer.read()
    judged = subprocess.run([promtool, "check", "metrics"], input=metrics, capture_output=True, timeout=60, check=False)
    # The names of a release stay, also those in milliseconds.
    wrong = [line for line in judged.stderr.decode().splitlines() if "use base unit" not in line]
    checks.hold(judged.returncode in (0, 3) and not wrong, f"promtool takes the metrics {wrong}")
    took = timed(lambda: urllib.request.urlopen(f"http://127.0.0.1:{watched.port}/metrics").read())
    print(f"       a scrape takes {1000 * took:.0f} ms")
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([watched.world.lightcone, "dashboards", "--to", directory], check=True, capture_output=True)
        panels = json.loads((Path(directory) / "lightcone-dashboard.json").read_text())["panels"]
        queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
        checks.hold(len(queries) > 80, f"the dashboard has {len(queries)} queries")
        # Grafana fills in its own variables before it asks.
        filled = [query.replace("$__rate_interval", "1m").replace("$instance", ".*") for query in queries]
        rules = [{"record": f"panel:{number}", "expr": query} for number, query in enumerate(filled)]
        (Path(directory) / "panels.yml").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
        for name in ["lightcone-alerts.yml", "panels.yml"]:
            judged = subprocess.run([promtool, "check", "rules", Path(directory) / name], capture_output=True, check=False)
            checks.hold(judged.returncode == 0, f"promtool takes {name} {judged.stderr.decode()}")
        check_rules(promtool, Path(directory), checks)
        exposed = {line.split("{")[0].split(" ")[0] for line in metrics.decode().splitlines() if line[:1] not in "#"}
        asked = {name for query in queries for name in exposed if name in query}
        checks.hold(len(asked) > 60, f"{len(asked)} of the metrics here have panels")


if __name__ == "__main__":
    sys.exit(main())
