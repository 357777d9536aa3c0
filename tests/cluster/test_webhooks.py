"""Alarms reach their webhooks once, in each format and over both versions of TLS, whatever other receivers do."""

import json
import ssl
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Node, wait_until
from harness.ports import port_block
from receivers import Receiver, tls_only

FULL_DISK = "[storage]\ndisk_reserve_bytes = 1000000000000000"
SECRET = "made-up-secret"


def add_webhook(node: Node, name: str, url: str, **settings: object) -> None:
    lines = [f'{key} = "{value}"' for key, value in {"name": name, "url": url, **settings}.items()]
    node.configure("\n".join(["[[webhooks]]", *lines]))


def free_the_disk(node: Node) -> None:
    node.stop()
    node.config.write_text(node.config.read_text().replace(FULL_DISK, ""))
    node.start()


def events(receiver: Receiver) -> list[tuple[str, str]]:
    return [(body["alarm"]["id"], body["event"]) for body in receiver.accepted]


def test_each_format_arrives_once_over_tls_while_another_webhook_hangs(node: Node, tmp_path: Path) -> None:
    old, new = (tls_only(version, tmp_path) for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3))
    with (
        Receiver(lambda _: None) as hanging,
        Receiver(tls=old) as slack,
        Receiver(lambda _: 202, tls=new) as pagerduty,
        Receiver(tls=new) as plain,
    ):
        node.write_secret("pagerduty.key", SECRET)
        trusted = {"authority_file": tmp_path / "hook.pem"}
        add_webhook(node, "hanging", hanging.url)
        add_webhook(node, "chat", f"{slack.url}/services/{SECRET}", format="slack", **trusted)
        add_webhook(node, "pager", pagerduty.url, format="pagerduty", routing_key_file="pagerduty.key", **trusted)
        node.configure(f'[alarms]\nwebhook_url = "{plain.url}"\nwebhook_authority_file = "{tmp_path}/hook.pem"')
        node.configure(FULL_DISK)
        node.start(healthy=False)
        wait_until(lambda: node.metric("lightcone_webhook_delivered_total") == 3, "three webhooks have the alarm")
        assert node.metric("lightcone_webhook_pending") == 1
        assert node.metric("lightcone_alarm_active") == 1
        assert events(plain) == [("disk", "begins")]
        [message], [event] = slack.accepted, pagerduty.accepted
        assert message["text"].startswith("*CRITICAL* `disk` (us-east of shop, node 1)\n")
        assert slack.paths == {f"/services/{SECRET}"}
        assert (event["routing_key"], event["event_action"]) == (SECRET, "trigger")
        assert event["payload"]["severity"] == "critical"
        assert event["payload"]["summary"] and event["payload"]["source"]


@pytest.mark.short
def test_a_rejected_alarm_is_retried_alone_and_the_url_stays_secret(node: Node) -> None:
    with Receiver(lambda body: 400 if body["alarm"]["id"] == "disk" else 200) as receiver:
        add_webhook(node, "picky", f"{receiver.url}/{SECRET}")
        node.configure(f'{FULL_DISK}\n[log]\nfilter = "debug"')
        node.config.write_text(node.config.read_text().replace("[resp]", "[resp]\nclients_max = 1"))
        node.start(healthy=False)
        wait_until(lambda: receiver.attempts, "the first attempt")
        first = node.redis()
        assert first.ping()
        subprocess.run(["redis-cli", "-p", str(node.port), "PING"], capture_output=True, timeout=30, check=False)
        wait_until(lambda: events(receiver) == [("clients", "begins")], "the second alarm arrives")
        receiver.respond = lambda _: 200
        wait_until(lambda: events(receiver) == [("clients", "begins"), ("disk", "begins")], "the retry succeeds")
        node.stop()
        assert "HTTP status 400" in node.log.read_text()
        for text in (node.log.read_text(), (node.directory / "data/watch.json").read_text()):
            assert SECRET not in text and receiver.url not in text


def test_the_test_command_reports_each_webhook(node: Node, tmp_path: Path) -> None:
    node.start()
    assert "no webhook is configured" in node.run("alarms", "test").stderr
    node.stop()
    tls = tls_only(ssl.TLSVersion.TLSv1_3, tmp_path)
    with Receiver() as good, Receiver(lambda _: 404) as missing, Receiver(tls=tls) as untrusted:
        node.write_secret("hook.url", f"{good.url}/{SECRET}")
        node.configure('[[webhooks]]\nurl_file = "hook.url"')
        assert node.run("alarms", "test", "--config", str(node.config)).returncode == 0
        assert events(good) == [("test", "begins"), ("test", "ends")]
        add_webhook(node, "missing", f"{missing.url}/{SECRET}")
        add_webhook(node, "untrusted", f"{untrusted.url}/{SECRET}", authority_file="authority.pem")
        node.start()
        done = node.run("alarms", "test", "--json")
        errors = {test["name"]: test["error"] for test in json.loads(done.stdout)["webhooks"]}
        assert (done.returncode, errors["json"], errors["missing"]) == (1, None, "HTTP status 404 Not Found")
        assert "not signed by a trusted CA" in errors["untrusted"]
        assert SECRET not in done.stdout + done.stderr
        assert not untrusted.attempts


def test_a_restart_neither_repeats_nor_loses_a_notification(node: Node) -> None:
    with Receiver() as steady, Receiver(lambda _: 503) as down:
        add_webhook(node, "steady", steady.url)
        add_webhook(node, "down", down.url)
        node.configure(FULL_DISK)
        node.start(healthy=False)
        wait_until(lambda: node.metric("lightcone_webhook_delivered_total") and down.attempts, "the first attempts")
        free_the_disk(node)
        down.respond = lambda _: 200
        for receiver in (steady, down):
            wait_until(lambda receiver=receiver: ("disk", "ends") in events(receiver), "the alarm ends")
            assert events(receiver) == [("disk", "begins"), ("disk", "ends")]


def test_a_hanging_webhook_raises_an_alarm_and_does_not_affect_writes(new_node: Callable[..., Node]) -> None:
    node = new_node()
    with Receiver(lambda _: None) as hanging, Receiver() as other:
        add_webhook(node, "hanging", hanging.url)
        add_webhook(node, "other", other.url)
        node.start()
        peer = new_node("eu-west", node)
        peer.start()
        peer.stop()
        client = node.redis()

        def is_reported() -> bool:
            assert client.incr("n") > 0
            return ("webhook:hanging", "begins") in events(other)

        wait_until(is_reported, "the other webhook is told", timeout_s=150)
        assert "no response within 10 s" in node.alarms()["webhook:hanging"]
        assert "no response within 10 s" in node.run("alarms", "test").stdout


@pytest.fixture
def alertmanager(tmp_path: Path) -> Iterator[str]:
    """The URL of a real Alertmanager that notifies nobody."""
    config = tmp_path / "alertmanager.yml"
    config.write_text("route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
    with port_block() as port:
        command = ["prometheus-alertmanager", f"--config.file={config}"]
        command += [f"--storage.path={tmp_path}", f"--web.listen-address=127.0.0.1:{port}", "--cluster.listen-address="]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
            try:
                wait_until(lambda: alerts(f"http://127.0.0.1:{port}") == {}, "Alertmanager starts")
                yield f"http://127.0.0.1:{port}"
            finally:
                process.kill()


def alerts(url: str) -> dict[str, Any]:
    with urllib.request.urlopen(f"{url}/api/v2/alerts", timeout=10) as response:
        return {alert["labels"]["alertname"]: alert for alert in json.load(response)}


def test_alertmanager_shows_an_alarm_until_it_ends(node: Node, alertmanager: str) -> None:
    add_webhook(node, "alerts", alertmanager, format="alertmanager")
    node.configure(FULL_DISK)
    node.start(healthy=False)
    first = wait_until(lambda: alerts(alertmanager).get("LightconeDisk"), "the alert fires")
    assert (first["labels"]["severity"], first["labels"]["region"]) == ("critical", "us-east")
    wait_until(lambda: alerts(alertmanager)["LightconeDisk"]["endsAt"] > first["endsAt"], "it is repeated", 90)
    free_the_disk(node)
    assert node.run("alarms", "test").returncode == 0
    wait_until(lambda: list(alerts(alertmanager)) == ["LightconeTest"], "only the test alert is left")
