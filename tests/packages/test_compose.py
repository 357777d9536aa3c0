"""The image and the Compose file. Compose parses the file, and `containers.py` runs what it describes."""

import json
import shutil
import subprocess
from graphlib import TopologicalSorter
from pathlib import Path

from containers import Container, Mount, Runtime, tls_client
from harness import wait_until
from readme import Node, run_readme_examples


def test_three_regions_form_a_cluster_and_restart(runtime: Runtime, packages: Path, kubernetes_tools: Path) -> None:
    command = [kubernetes_tools / "docker-compose", "--file", packages / "compose.yaml", "config", "--format", "json"]
    services = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)["services"]
    runtime.resolve(list(services))

    def wait_healthy(container: Container) -> None:
        check = services[container.name]["healthcheck"]["test"][1:]
        wait_until(lambda: container.exec(*check).returncode == 0, f"{container.name} is healthy", timeout_s=60)

    containers = {}
    for name in TopologicalSorter({name: it.get("depends_on", {}) for name, it in services.items()}).static_order():
        mounts = [
            Mount(runtime.volume(it["source"], it["target"]), it["target"], it.get("read_only", False))
            for it in services[name]["volumes"]
        ]
        containers[name] = runtime.run(name, services[name]["environment"], mounts)
        wait_healthy(containers[name])
    secrets = runtime.volume("secrets", "/secrets")
    first, _, third = (tls_client(services[name]["ports"][0]["target"], secrets) for name in containers)
    second = containers["eu-west"]
    wait_until(lambda: second.exec("lightcone", "region", "list").stdout.count("active") == 3, "all nodes are listed")
    assert not (secrets / "authority.key").exists()
    assert third.set("ready", "a healthy node accepts writes") and first.set("greeting", "hello")
    wait_until(lambda: third.get("greeting") == "hello", "the write is replicated")

    ports = {name: [it["target"] for it in services[name]["ports"]] for name in containers}
    run_readme_examples([Node(containers[name], sql, resp) for name, (resp, _, sql) in ports.items()], secrets)

    assert [container.stop() for container in containers.values()] == [0, 0, 0]
    for container in containers.values():
        container.start()
    wait_until(lambda: third.incr("restarts"), "the third region serves writes again")
    wait_until(lambda: first.get("restarts") and first.get("greeting") == "hello", "the cluster replicates again")

    # A first node that has lost its volume must not create a second cluster.
    containers["us-east"].stop()
    shutil.rmtree(runtime.volume("us-east", "/var/lib/lightcone") / "node")
    containers["us-east"].start()
    assert containers["us-east"].process.wait(timeout=30) == 2
    assert "belongs to an existing cluster" in containers["us-east"].log()


def test_a_node_of_a_cluster_without_a_region_says_what_is_missing(runtime: Runtime) -> None:
    volume = Mount(runtime.volume("bare", "/var/lib/lightcone"), "/var/lib/lightcone")
    container = runtime.run("bare", {"LIGHTCONE_LINK_ADDRESS": "localhost:7379"}, [volume])
    assert container.process.wait(timeout=30) == 2
    assert "set LIGHTCONE_REGION" in container.log()
