"""The metrics and the output of `lightcone dashboards`, checked by Prometheus' own tool. `PROMTOOL` names that program."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from harness import running_cluster, wait_converged

DEAD = "1 1 0x30"
# What is checked, the series with one value a minute, the minute of the evaluation, and the alerts that fire then.
CASES = [
    ("a dead node", {'up{job="db"}': DEAD, 'lightcone_uptime_seconds{job="db"}': "1 61 stale"}, 20, ["NodeDown"]),
    ("a node that never started", {'up{job="lightcone-db1"}': "0x30"}, 20, ["NodeDown"]),
    ("another program that is down", {'up{job="web"}': DEAD}, 20, []),
    ("a short state transfer", {"lightcone_records_arriving": "1 1 1 0"}, 1, []),
    ("a state transfer of seven hours", {"lightcone_records_arriving": "1x430"}, 420, ["StateTransferSlow"]),
    ("a node that rejects writes", {"lightcone_takes_writes": "1 0x9"}, 5, ["RejectingWrites"]),
    ("refused clients", {"lightcone_clients_refused_total": "0 0 0 4 4 4"}, 5, ["RefusingClients"]),
    ("packet loss", {'lightcone_alarm_active{kind="packet-loss"}': "1x9"}, 5, ["AlarmActive"]),
]


def promtool(*arguments: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
    command = [os.environ.get("PROMTOOL", "promtool"), *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)


@pytest.fixture(scope="module")
def dashboards(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("dashboards")
    subprocess.run([os.environ["LIGHTCONE"], "dashboards", "--to", directory], capture_output=True, timeout=60, check=True)
    return directory


@pytest.fixture(scope="module")
def queries(dashboards: Path) -> list[str]:
    panels = json.loads((dashboards / "lightcone-dashboard.json").read_text())["panels"]
    return [target["expr"] for panel in panels for target in panel.get("targets", [])]


@pytest.fixture(scope="module")
def metrics(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The metrics of one of three regions, after writes and a partition."""
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        cluster.fault("cut", "eu-west")
        for region in cluster.regions:
            cluster.redis(region).set("watched", region)
        cluster.fault("heal")
        wait_converged(cluster)
        return cluster.http("GET", "/metrics")[1]


def test_promtool_accepts_the_metrics(metrics: str) -> None:
    done = promtool("check", "metrics", stdin=metrics)
    assert done.returncode in (0, 3), done.stderr
    # Released names stay, also those in milliseconds.
    assert not [line for line in done.stderr.splitlines() if "use base unit" not in line]


def test_most_metrics_have_panels(metrics: str, queries: list[str]) -> None:
    exposed = {line.split("{")[0].split(" ")[0] for line in metrics.splitlines() if line[:1] not in "#"}
    assert len({name for query in queries for name in exposed if name in query}) > 60


def test_promtool_accepts_the_rules_and_the_queries_of_the_panels(dashboards: Path, queries: list[str]) -> None:
    assert len(queries) > 80
    # Grafana fills in its own variables before it sends a query.
    filled = [query.replace("$__rate_interval", "1m").replace("$instance", ".*") for query in queries]
    rules = [{"record": f"panel:{number}", "expr": query} for number, query in enumerate(filled)]
    (dashboards / "panels.yml").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
    for name in ["lightcone-alerts.yml", "panels.yml"]:
        done = promtool("check", "rules", dashboards / name)
        assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(("series", "minute", "firing"), [pytest.param(*case, id=name) for name, *case in CASES])
def test_the_right_alerts_fire(dashboards: Path, series: dict[str, str], minute: int, firing: list[str]) -> None:
    expected = [{"labels": f'{{alertname="Lightcone{name}"}}', "value": 1} for name in firing]
    query = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": f"{minute}m"}
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{**query, "exp_samples": expected}],
    }
    (dashboards / "test.yml").write_text(json.dumps({"rule_files": ["lightcone-alerts.yml"], "tests": [test]}))
    done = promtool("test", "rules", dashboards / "test.yml")
    assert done.returncode == 0, done.stderr
