"""The generated alert rules fire for the right series at the right time, as promtool evaluates them."""

import json
import subprocess
from pathlib import Path

from checks import Checks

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


def check_rules(promtool: Path, directory: Path, checks: Checks) -> None:
    """`directory` has the output of `lightcone dashboards`."""
    for what, series, minute, firing in CASES:
        expected = [{"labels": f'{{alertname="Lightcone{name}"}}', "value": 1} for name in firing]
        query = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": f"{minute}m"}
        test = {
            "interval": "1m",
            "input_series": [{"series": name, "values": values} for name, values in series.items()],
            "promql_expr_test": [{**query, "exp_samples": expected}],
        }
        (directory / "test.yml").write_text(json.dumps({"rule_files": ["lightcone-alerts.yml"], "tests": [test]}))
        command = [promtool, "test", "rules", directory / "test.yml"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        checks.hold(done.returncode == 0, f"{what} fires {firing or 'no alert'} {done.stderr}")
