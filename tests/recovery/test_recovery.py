"""Follows the manual from the tarball to a three-node TLS cluster with continuous backup to S3, destroys all machines, and
restores the cluster to the second before a FLUSHALL. Then the machine with the CA key is lost.

The operator's commands come from the pages. Machines are shells on a network of their own: see tests/machines."""

import json
import os
import shutil
import time
from datetime import UTC, datetime
from pathlib import Path

from harness import wait_until
from machines.machine import BLOCK, NAMES, Machine, follow
from seaweed import HOST, Seaweed

DOCS = Path(__file__).parents[2] / "docs"
EXAMPLE_TIME = "2026-03-01 14:30:00"
REGIONS = ("us-east", "eu-west", "ap-northeast")
NODE = "/var/lib/lightcone/node"
ARCHIVE = f"lightcone archive --config {NODE}/node.toml"
RECOVERY = "operate/disaster-recovery.md"


def section(page: str, heading: str = "", until: str | None = None) -> str:
    """The text of a page from one heading to another."""
    text = (DOCS / page).read_text()
    return text[text.index(heading) : text.index(until) if until else None]


class Site:
    """Three empty machines, each with the tarball in its working directory."""

    def __init__(self, network: list[str], data: Path, s3: Seaweed) -> None:
        self.machines = {name: Machine(network, name, data, None) for name in NAMES}
        for name, machine in self.machines.items():
            shutil.copy(os.environ["LIGHTCONE_TARBALL"], data / name / "tmp")
            (data / name / "etc/ssl/certs").mkdir(parents=True)
            shutil.copy(s3.authority, data / name / "etc/ssl/certs/ca-certificates.crt")
            machine.run(f"cd /tmp; echo 127.0.0.1 {HOST} >> /etc/hosts")
            client = f"redis-cli --cacert {NODE}/authority.pem -u rediss://{name}.example.org:6379"
            machine.run(f'redis() {{ REDISCLI_AUTH=$(cat {NODE}/resp.password) {client} "$@"; }}')

    def follow(self, text: str) -> None:
        assert follow(text, self.machines) > 0

    def run(self, name: str, command: str, promised: str = "") -> str:
        return self.machines[name].must(command, promised)

    def redis(self, name: str, command: str, promised: str = "") -> str:
        return self.run(name, f"redis {command} | xargs", promised)

    def destroy(self, *names: str) -> None:
        for name in names:
            self.run(name, f"kill -9 $(cat /etc/lightcone.pid); sleep 0.2; rm -rf {NODE} /etc/lightcone")


def fill_and_flush(site: Site) -> str:
    """Writes to tables of each kind, and then deletes everything. Returns the second in between."""
    site.run("db1", "lightcone table create papers --placement eu-west")
    site.run("db1", "lightcone table create orders --writers 'home(ap-northeast)'")
    site.run("db1", "lightcone table create accounts --writers 'consensus(us-east)'")
    site.redis("db2", "SET papers:1 signed", "OK")
    site.redis("db2", "SET plain 1", "OK")
    site.redis("db2", "SET orders:n 41", "OK")
    site.redis("db3", "SET accounts:ann 100", "OK")
    site.redis("db1", "XGROUP CREATE jobs workers 0 MKSTREAM", "OK")
    site.redis("db1", "XADD jobs 1-1 job first", "1-1")
    site.redis("db1", "XADD jobs 2-1 job second", "2-1")
    site.redis("db1", "XREADGROUP GROUP workers ann COUNT 1 STREAMS jobs '>'", "jobs 1-1 job first")
    for name in NAMES:
        wait_archived(site, name, time.time())
    site.redis("db3", "SET last-write kept", "OK")
    second = int(time.time()) + 1
    time.sleep(second - time.time() + 0.01)
    site.redis("db1", "SET too-late dropped", "OK")
    site.redis("db2", "FLUSHALL", "OK")
    site.redis("db1", "EXISTS greeting last-write", "0")
    for name in NAMES:
        wait_archived(site, name, time.time())
    return f"{datetime.fromtimestamp(second, UTC):%Y-%m-%d %H:%M:%S}"


def wait_archived(site: Site, name: str, seconds: float) -> None:
    def is_archived() -> bool:
        timelines = json.loads(site.machines[name].run(f"{ARCHIVE} --json")[1])["timelines"]
        return any((timeline["complete_ms"] or 0) >= seconds * 1000 for timeline in timelines)

    wait_until(is_archived, f"the archive of {name} has every write")


def check_restored(site: Site) -> None:
    for name in NAMES:
        site.redis(name, "MGET greeting last-write too-late plain", "hello kept 1")
    site.redis("db2", "GET papers:1", "signed")
    site.redis("db1", "SET orders:probe 1", "OK")
    site.redis("db1", "INCR orders:n", "42")
    site.redis("db3", "GET accounts:ann", "100")
    site.redis("db3", "DECRBY accounts:ann 30", "70")
    site.redis("db1", "XREADGROUP GROUP workers ann STREAMS jobs '>'", "jobs 2-1 job second")
    site.run("db1", "lightcone status --json | grep -o '\"agrees\":true' | wc -l", "2")
    for name in ("db1", "db3"):
        site.run(name, f"! grep -r papers:1 {NODE} /tmp/log")
    for name in NAMES:
        wait_archived(site, name, time.time())
        site.run(name, f"(. {NODE}/operator.sh; ! lightcone alarms | grep critical)")


def check_refusals(site: Site) -> None:
    for command, cause in (
        (f"{ARCHIVE} --from s3://no-such-bucket/lightcone", "NoSuchBucket"),
        (f"sed s/KEY_ID/WRONG/ {NODE}/node.toml > {NODE}/wrong.toml; {ARCHIVE.replace('node.toml', 'wrong.toml')}", "403"),
    ):
        code, text = site.machines["db1"].run(command)
        assert code != 0 and cause in text


def check_pruning(site: Site) -> None:
    site.run("db3", f"printf 'snapshot_interval_s = 1\\nretain_s = 2\\n' >> {NODE}/node.toml; systemctl restart lightcone")
    started_ms = time.time() * 1000

    def is_pruned() -> bool:
        timelines = json.loads(site.machines["db3"].run(f"{ARCHIVE} --json")[1])["timelines"]
        return max(timeline["from_ms"] for timeline in timelines) > started_ms

    wait_until(is_pruned, "old snapshots are deleted from the bucket")


def lose_the_ca_key(site: Site) -> None:
    site.destroy("db1")
    site.machines["db3"].run(f"echo {site.run('db2', f'cat {NODE}/http.token')} > /tmp/db2.token")
    site.follow(section("operate/lost-ca.md"))
    for name in ("db2", "db3"):
        site.run(name, f"grep -c BEGIN {NODE}/authority.pem", "1")
        site.run(name, "systemctl restart lightcone")
    site.redis("db2", "SET new-ca works", "OK")
    site.redis("db3", "GET new-ca", "works")
    site.run("db2", f". {NODE}/operator.sh; lightcone region invite us-east | grep -c -m1 -e --token", "1")


def test_a_destroyed_cluster_is_restored_by_the_manual(network: list[str], tmp_path: Path) -> None:
    s3 = Seaweed(network, os.path.abspath(os.environ["WEED"]), tmp_path / "s3", [f"shop-{region}" for region in REGIONS])
    old = Site(network, tmp_path / "old", s3)
    install = BLOCK.search(section(RECOVERY))[2].splitlines()[0]
    assert install in section("start/install.md")
    for name in NAMES:
        old.run(name, install)
    old.follow(section("start/first-cluster.md"))
    s3.wait_ready()
    old.follow(section("operate/backup.md"))
    second = fill_and_flush(old)
    old.destroy(*NAMES)

    new = Site(network, tmp_path / "new", s3)
    new.follow(section(RECOVERY, "### 1.", "### 2."))
    new.follow(section("operate/backup.md", "### Write the archive settings", "### Turn it on"))
    new.follow(section(RECOVERY, "### 2.", "## What a restore contains").replace(EXAMPLE_TIME, second))
    check_restored(new)
    check_refusals(new)
    check_pruning(new)
    lose_the_ca_key(new)
