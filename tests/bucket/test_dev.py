"""`lightcone dev --bucket`."""

from pathlib import Path

from harness import Cluster
from harness.ports import port_block
from seaweedfs import SeaweedFs

OPTIONS = {
    "url": "--bucket",
    "endpoint": "--bucket-endpoint",
    "access_key_id": "--bucket-key-id",
    "secret_access_key_file": "--bucket-secret-file",
}


def test_a_node_and_a_spare_get_prefixes_of_their_own(program: Path, s3: SeaweedFs, prefix: str, tmp_path: Path) -> None:
    options = [f"{OPTIONS[name]}={value}" for name, value in s3.settings(prefix).items()]
    with port_block() as port:
        cluster = Cluster(program, tmp_path, port, ["us-east"], options=[*options, "--spares=1"])
        try:
            cluster.wait_ready()
            assert cluster.redis("us-east").set("foo", 1)
            cluster.cli("shard", "add")
            assert cluster.redis("us-east").get("foo") == "1"
            assert s3.objects(f"{prefix}/us-east") and s3.objects(f"{prefix}/us-east.2")
        finally:
            cluster.stop()
