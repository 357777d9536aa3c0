"""After an erasure, no canary is in any region's decrypted files, or in a restored backup."""

import base64
from collections.abc import Callable
from pathlib import Path

from canaries import ALSO_INSIDE, INSIDE, MARKER, OUTSIDE, REGIONS, Scene
from encryption import encrypted_bytes_of
from harness import Cluster
from restoring import must


def test_no_canary_survives_an_erasure(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(regions=REGIONS, options=("--rtt-scale", "0.1", "--encrypt"))
    scene = Scene(cluster)
    scene.create_tables()
    written: set[bytes] = set()
    new_key = scene.key

    def recorded_key(table: str) -> str:
        key = new_key(table)
        # Some commands also write a destination.
        written.update((key.encode(), f"{key}0".encode()))
        return key

    scene.key = recorded_key
    client = cluster.redis(ALSO_INSIDE, decode_responses=False)
    client.response_callbacks.clear()
    for table in ("users:eu", "orders", "customers:eu"):
        pipeline = client.pipeline(transaction=False)
        for words in scene.generated_commands(table):
            pipeline.execute_command(*words)
        pipeline.execute(raise_on_error=False)
    # A global field, which every region stores, and which conflicts.
    written.add(b"customers:eu:900900")
    cluster.fault("cut", INSIDE, ALSO_INSIDE)
    for region in (INSIDE, ALSO_INSIDE):
        cluster.redis(region).hset("customers:eu:900900", "plan", scene.canary())
    cluster.fault("heal")
    scene.settle()
    for region in (INSIDE, OUTSIDE):
        cluster.cli("backup", "--region", region, "--to", str(tmp_path / region), node=region)

    def regions_with_canaries(regions: tuple[str, ...] = REGIONS) -> list[str]:
        def content(region: str) -> bytes:
            return encrypted_bytes_of(cluster.directory(region) / "data", cluster.data / f"{region}.region-key")

        return [region for region in regions if MARKER.encode() in content(region)]

    assert regions_with_canaries() == list(REGIONS)
    keys = [{"base64": base64.b64encode(key).decode()} for key in written]
    for start in range(0, len(keys), 1000):
        name = cluster.http("POST", "/v1/erasures", {"keys": keys[start : start + 1000]})[1]["id"]
    cluster.cli("erase", "purge", "--timeout", "100s")
    assert regions_with_canaries() == []

    for region in (INSIDE, OUTSIDE):
        cluster.cli("erase", "export", "--backups", str(tmp_path / region), node=region)
        cluster.fault("kill", region)
        data = cluster.directory(region) / "data"
        data.rename(tmp_path / f"{region}-old")
        config = cluster.directory(region) / "node.toml"
        config.write_text(config.read_text().replace("\nregion = ", f'\njurisdictions = "{region[:2]}"\nregion = ', 1))
        must("restore", "--config", config, "--from", tmp_path / region)
    assert regions_with_canaries((INSIDE, OUTSIDE)) == []

    status = ("erase", "status", name, "--backups", str(tmp_path / INSIDE))
    assert "still readable: 0001" in cluster.cli(*status, node=ALSO_INSIDE)
    must("backup", "retire", "--from", tmp_path / INSIDE, "--older-than", "0s", "--including-newest")
    assert "no readable backup" in cluster.cli(*status, node=ALSO_INSIDE)
