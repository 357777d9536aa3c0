"""The Helm chart, installed by the manual's commands on a real API server. `containers.py` stands in for the kubelet."""

import base64
import json
import os
import re
import shutil
import ssl
import subprocess
import tomllib
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from containers import Container, Mount, Runtime, tls_client
from harness import wait_until
from manual import blocks
from readme import Node, run_readme_examples

Shell = Callable[[str], subprocess.CompletedProcess[str]]


@pytest.fixture
def shell(kubernetes_tools: Path, packages: Path, tmp_path: Path) -> Iterator[Shell]:
    """Runs commands in a directory with the chart, against a new API server."""
    shutil.copy(next(packages.glob("*.tgz")), tmp_path)
    environment = {"PATH": f"{kubernetes_tools}:{os.environ['PATH']}", "HOME": str(tmp_path)}

    def run(command: str) -> subprocess.CompletedProcess[str]:
        options = {"cwd": tmp_path, "env": environment, "capture_output": True, "text": True, "timeout": 120}
        return subprocess.run(["bash", "-ec", command], check=False, **options)

    must(
        run,
        """openssl genrsa -out accounts.key 2048
        echo test,admin,1,system:masters > tokens.csv
        kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority tls/apiserver.crt
        kubectl config set-credentials admin --token test
        kubectl config set-context test --cluster test --user admin
        kubectl config use-context test""",
    )
    commands = [
        ("etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 "
        "--listen-peer-urls http://127.0.0.1:2380"),
        ("kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 "
        "--endpoint-reconciler-type none --cert-dir tls --token-auth-file tokens.csv --service-account-issuer test "
        "--service-account-key-file accounts.key --service-account-signing-key-file accounts.key "
        "--service-cluster-ip-range 10.0.0.0/24"),
    ]
    with (tmp_path / "kubernetes.log").open("w") as log:
        servers = [subprocess.Popen(it.split(), cwd=tmp_path, env=environment, stdout=log, stderr=log) for it in commands]
    try:
        label = "kubectl label --overwrite namespace default pod-security.kubernetes.io/warn=restricted"
        wait_until(lambda: run(f"sleep 1; kubectl get --raw /readyz; {label}").returncode == 0, "the API server", 120)
        yield run
    finally:
        for server in servers:
            server.kill()
            server.wait()


def must(shell: Shell, command: str) -> str:
    done = shell(command)
    assert done.returncode == 0 and "PodSecurity" not in done.stderr, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


def start_pod(shell: Shell, runtime: Runtime, release: str) -> Container:
    """Runs a StatefulSet's pod with its variables and volumes, and waits for its readiness probe."""

    def get(kind: str, name: str) -> Any:
        return json.loads(must(shell, f"kubectl get --ignore-not-found -o json {kind} {name}") or "{}")

    pod = get("statefulset", release)["spec"]["template"]["spec"]
    (spec,), security = pod["containers"], pod["securityContext"]
    assert f"{security['runAsUser']}:{security['runAsGroup']}" == runtime.config["User"]
    mounts = []
    for mount in spec["volumeMounts"]:
        directory = runtime.directory / f"{release}-{mount['name']}"
        directory.mkdir(exist_ok=True)
        volume = next((it for it in pod["volumes"] if it["name"] == mount["name"]), {})
        if "secret" in volume:
            for name, data in get("secret", volume["secret"]["secretName"]).get("data", {}).items():
                (directory / name).write_bytes(base64.b64decode(data))
                (directory / name).chmod(volume["secret"]["defaultMode"])
        if "configMap" in volume:
            for name, text in get("configmap", volume["configMap"]["name"])["data"].items():
                (directory / name).write_text(text)
        # This is what fsGroup does to a volume.
        rights = "rX" if "secret" in volume else "rwX"
        must(shell, f"chgrp -R {security['fsGroup']} {directory}; chmod -R g+{rights} {directory}")
        mounts.append(Mount(directory, mount["mountPath"], mount.get("readOnly", False)))
    container = runtime.run(release, {it["name"]: it.get("value", "") for it in spec["env"]}, mounts)
    probe = spec["readinessProbe"]["httpGet"]
    port = next(it["containerPort"] for it in spec["ports"] if it["name"] == probe["port"])

    def is_ready() -> bool:
        assert container.process.poll() is None, container.log()
        # Like the kubelet, the probe does not verify the certificate.
        with urllib.request.urlopen(f"https://127.0.0.1:{port}{probe['path']}", context=ssl._create_unverified_context()):
            return True

    wait_until(is_ready, f"{release} is ready", timeout_s=60)
    return container


def copy_credentials(first: Container, directory: Path) -> None:
    for name in ("authority.pem", "http.token", "metrics.token", "resp.password"):
        (directory / name).write_text(first.exec("cat", f"/var/lib/lightcone/node/{name}").stdout)


def test_two_releases_form_a_cluster(shell: Shell, runtime: Runtime, tmp_path: Path) -> None:
    install_first, create_secret, install_second = (block.rstrip() for block in blocks("containers.md", "helm"))
    for wrong, named in [("region=US_East", "region"), ("regoin=us-east", "regoin"), ("join=db1:8379", "join")]:
        refused = shell(f"{install_first} --set {wrong}")
        assert refused.returncode != 0 and named in refused.stderr
    must(shell, "helm lint --strict lightcone-*.tgz --set region=us-east --set host=db1.example.org")
    runtime.resolve(["db1.example.org", "db2.example.org", "us-east", "eu-west"])
    must(shell, install_first)
    first = start_pod(shell, runtime, "us-east")
    copy_credentials(first, tmp_path)
    must(shell, f"{create_secret} --from-literal=region.key={'ab' * 32}")
    # The pods share one network here, so the second needs other ports.
    ports = "--set ports.resp=6479 --set ports.link=7479 --set ports.http=8479"
    encryption = '[encryption]\nprovider = "file"\nkey_file = "/secrets/region.key"\n'
    (tmp_path / "extra.toml").write_text(f"[limits]\nvalue_bytes_max = 1024\n{encryption}")
    must(shell, f"{install_second} {ports} --set zone=b --set-file extraConfig=extra.toml")
    second = start_pod(shell, runtime, "eu-west")
    wait_until(lambda: second.exec("lightcone", "region", "list").stdout.count("active") == 2, "both nodes are listed")
    assert tls_client(6379, tmp_path).set("greeting", "hello")
    wait_until(lambda: tls_client(6479, tmp_path).get("greeting") == "hello", "the write is replicated")
    assert tls_client(6479, tmp_path).config_get("proto-max-bulk-len") == {"proto-max-bulk-len": "1024"}

    assert first.stop() == 0
    start_pod(shell, runtime, "us-east")
    assert tls_client(6379, tmp_path).get("greeting") == "hello"


def test_the_examples_of_the_readme_run_on_three_releases(shell: Shell, runtime: Runtime, tmp_path: Path) -> None:
    install_first, create_secret, install_second = (block.rstrip() for block in blocks("containers.md", "helm"))
    install_third = install_second.replace("eu-west", "ap-northeast").replace("db2", "db3")
    installs = {"us-east": install_first, "eu-west": install_second, "ap-northeast": install_third}
    runtime.resolve(["db1.example.org", "db2.example.org", "db3.example.org", *installs])
    nodes = []
    for number, (region, install) in enumerate(installs.items()):
        sql, resp, link, http = (port + 100 * number for port in (5432, 6379, 7379, 8379))
        must(shell, f"{install} --set ports.sql={sql},ports.resp={resp},ports.link={link},ports.http={http}")
        nodes.append(Node(start_pod(shell, runtime, region), sql, resp))
        if number == 0:
            copy_credentials(nodes[0].container, tmp_path)
            must(shell, create_secret)
    run_readme_examples(nodes, tmp_path)


def spec_of(shell: Shell, name: str) -> Any:
    return json.loads(must(shell, f"kubectl get -o json {name}"))["spec"]


def ports_of(shell: Shell, service: str) -> set[str]:
    return {f"{it['port']}/{it['protocol']}" for it in spec_of(shell, f"service/{service}")["ports"]}


@pytest.mark.parametrize("server_side", ["true", "false"])
def test_an_upgrade_adds_the_port_of_shards_and_never_removes_the_links(shell: Shell, server_side: str) -> None:
    upgrade = f"helm upgrade --install db lightcone-*.tgz --server-side={server_side} --set region=eu,host=db.example.org"
    must(shell, upgrade)
    assert ports_of(shell, "db-peers") == {"7379/UDP", "8379/TCP"}
    if server_side == "false":
        must(shell, re.search(r"kubectl patch .*'", shell(f"{upgrade} --set shards.enabled=true").stderr)[0])
    for is_enabled in ("true", "false"):
        must(shell, f"{upgrade} --set shards.enabled={is_enabled}")
        assert ports_of(shell, "db-peers") == {"7379/UDP", "7379/TCP", "8379/TCP"}


def test_nothing_is_public_by_default_and_the_http_port_never(shell: Shell) -> None:
    upgrade = "helm upgrade --install db lightcone-*.tgz --reset-values --set region=eu,host=db.example.org"
    must(shell, upgrade)
    assert [spec_of(shell, f"service/{name}")["type"] for name in ("db", "db-peers")] == ["ClusterIP"] * 2
    for values, ports in [
        ("--set peerService.type=LoadBalancer", {"7379/UDP"}),
        ("--set 'peerService.loadBalancerSourceRanges={192.0.2.0/24}'", {"7379/UDP", "8379/TCP"}),
        # The links of an existing node depend on its load balancer.
        ("", {"7379/UDP"}),
    ]:
        must(shell, f"{upgrade} {values}")
        assert (spec_of(shell, "service/db-peers")["type"], ports_of(shell, "db-peers")) == ("LoadBalancer", ports)


def test_a_spare_with_a_bucket_gets_its_port_and_its_settings(shell: Shell) -> None:
    install = "helm install db lightcone-*.tgz --set region=eu,host=db.example.org,shards.spare=true"
    assert "requires join" in shell(install).stderr
    bucket = "bucket.url=s3://records/db,bucket.accessKeyId=KEY,bucket.diskCacheBytes=10000000000"
    must(shell, f"{install},join=https://db1.example.org:8379,{bucket}")
    assert "7379/TCP" in ports_of(shell, "db-peers")
    assert {"name": "LIGHTCONE_SPARE", "value": "1"} in spec_of(shell, "statefulset/db")["template"]["spec"]["containers"][0]["env"]
    text = json.loads(must(shell, "kubectl get -o json configmap/db"))["data"]["extra.toml"]
    key = {"access_key_id": "KEY", "secret_access_key_file": "/secrets/bucket.secret"}
    assert tomllib.loads(text) == {"bucket": {"url": "s3://records/db", "disk_cache_bytes": 10**10, **key}}


def test_values_for_a_cloud_reach_the_services_and_the_pod(shell: Shell, tmp_path: Path) -> None:
    balancer = {"loadBalancerClass": "example.org/l4", "loadBalancerIP": "192.0.2.1", "loadBalancerSourceRanges": ["192.0.2.0/24"]}
    variable, mount = {"name": "LIGHTCONE_LOG", "value": "warn"}, {"name": "keys", "mountPath": "/keys"}
    volume = {"name": "keys", "secret": {"secretName": "keys", "defaultMode": 0o440}}
    values = {"extraEnv": [variable], "extraVolumes": [volume], "extraVolumeMounts": [mount], "serviceAccountName": "archiver"}
    (tmp_path / "values.json").write_text(json.dumps({**values, "peerService": {**balancer, "separateUdp": True}}))
    upgrade = "helm upgrade --install db lightcone-*.tgz --server-side=false -f values.json --set region=eu,host=db.example.org"
    must(shell, f"{upgrade}; {upgrade} --set shards.enabled=true")
    for service, ports in [("db-peers", {"7379/TCP", "8379/TCP"}), ("db-peers-udp", {"7379/UDP"})]:
        assert ports_of(shell, service) == ports and balancer.items() <= spec_of(shell, f"service/{service}").items()
    pod = spec_of(shell, "statefulset/db")["template"]["spec"]
    assert pod["serviceAccountName"] == "archiver" and volume in pod["volumes"]
    assert variable in pod["containers"][0]["env"] and mount in pod["containers"][0]["volumeMounts"]
