"""A new cluster is ready when it says so, and `config check` rejects what the server rejects."""

import shutil
import subprocess
from collections.abc import Callable

import pytest
from harness import Cluster, Node

# Each case replaces the first text in node.toml by the second, and expects the third in both errors.
BROKEN = [
    ("[http]", '[log]\nfilter = "a=b=c"\n[http]', "log filter"),
    ("[http]", '[traces]\nurl = "http://127.0.0.1:port/made-up-secret"\n[http]', "traces.url"),
    ("[http]", '[traces]\nurl = "https://127.0.0.1:1"\nauthority_file = "none.pem"\n[http]', "none.pem"),
    ("[http]", '[alarms]\nwebhook_url = "ftp://127.0.0.1/made-up-secret"\n[http]', "must begin with https://"),
    ("[http]", '[alarms]\nwebhook_url = "http://127.0.0.1/made-up-secret\n[http]', "invalid TOML"),
    ("[http]", '[[webhooks]]\nurl = "https://127.0.0.1:1"\nauthority_file = "node.key"\n[http]', "no PEM certificate"),
    ("[http]", '[[webhooks]]\nurl = "http://127.0.0.1:1"\nformat = "pagerduty"\n[http]', "routing_key_file"),
    ("[http]", '[[webhooks]]\nurl = "http://127.0.0.1:1"\nformat = "teams"\n[http]', "must be json, slack"),
    ("[http]", '[[webhooks]]\nformat = "slack"\n[http]', "url or url_file"),
    ("[http]", '[http]\nmetrics_token_file = "node.key"', "requires token_file"),
    ("[http]", '[http]\ncertificate_file = "node.pem"\nkey_file = "none.key"', "none.key"),
    ('key_file = "node.key"', 'key_file = "authority.key"', "key"),
    ('certificate_file = "node.pem"', 'certificate_file = "none.pem"', "none.pem"),
    ("node_id = 1", "node_id = 2", "node 1 in us-east"),
    ('cluster = "shop"', 'cluster = "other"', "shop"),
    ('data_dir = "data"', 'data_dir = "node.pem/data"', "directory"),
]


def lightcone(node: Node, *arguments: object) -> subprocess.CompletedProcess[str]:
    command = [node.program, *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)


def test_a_first_node_takes_lists_as_soon_as_it_is_healthy(node: Node) -> None:
    node.start()
    assert node.redis().rpush("jobs", "one") == 1
    assert node.run("table", "create", "orders", "--home", "us-east").returncode == 0


def test_a_dev_cluster_has_every_feature_as_soon_as_it_is_ready(cluster: Cluster) -> None:
    assert [cluster.redis(node).rpush(f"jobs:{node}", "one") for node in cluster.nodes] == [1, 1, 1]
    cluster.cli("table", "create", "accounts", "--preset", "external")


@pytest.mark.short
def test_config_check_rejects_what_the_server_rejects(node: Node) -> None:
    node.start()
    assert lightcone(node, "config", "check", node.config).returncode == 0, "the node may be running"
    node.stop()
    valid, broken = node.config.read_text(), node.directory / "broken.toml"
    same_port = (f"127.0.0.1:{node.port + 1}", f"127.0.0.1:{node.port}", "both use port")
    for old, new, expected in [*BROKEN, same_port]:
        assert old in valid
        broken.write_text(valid.replace(old, new, 1))
        for done in (lightcone(node, "config", "check", broken), lightcone(node, "server", "--config", broken)):
            assert done.returncode != 0 and expected in done.stderr, (new, done)
            assert "made-up-secret" not in done.stderr


def test_config_check_creates_nothing(new_node: Callable[..., Node]) -> None:
    node = new_node()
    shutil.rmtree(node.directory / "data")
    before = sorted(node.directory.iterdir())
    assert lightcone(node, "config", "check", node.config).returncode == 0
    assert sorted(node.directory.iterdir()) == before
