"""Follows the manual from the tarball to a three-node TLS cluster with continuous backup to S3, destroys all machines, and
restores the cluster to the second before a FLUSHALL. Then the machine with the CA key is lost.

The operator's commands come from the pages. Machines are shells on a network of their own: see tests/machines."""

import argparse
import json
import os
import re
import shutil
import signal
import sys
import time
import traceback
from datetime import UTC, datetime
from pathlib import Path

TESTS = Path(__file__).parents[1]
sys.path[:0] = [str(TESTS), str(TESTS / "machines")]

from checks import Checks
from machine import NAMES, Machine, enter
from polling import comes
from seaweed import HOST, Seaweed

DOCS = TESTS.parent / "docs"
BLOCK = re.compile(r"^```sh on ([a-z0-9 ]+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"[^\n]*<<END\n.*?\nEND|[^\n]+", re.DOTALL)
TOKEN = re.compile(r"--token ([0-9a-f]{98})")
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

    def __init__(self, data: Path, tarball: Path, s3: Seaweed, checks: Checks) -> None:
        self.checks, self.token = checks, "TOKEN"
        self.machines = {name: Machine(name, data, None) for name in NAMES}
        for name, machine in self.machines.items():
            shutil.copy(tarball, data / name / "tmp")
            (data / name / "etc/ssl/certs").mkdir(parents=True)
            shutil.copy(s3.authority, data / name / "etc/ssl/certs/ca-certificates.crt")
            machine.run(f"cd /tmp; echo 127.0.0.1 {HOST} >> /etc/hosts")
            client = f"redis-cli --cacert {NODE}/authority.pem -u rediss://{name}.example.org:6379"
            machine.run(f'redis() {{ REDISCLI_AUTH=$(cat {NODE}/resp.password) {client} "$@"; }}')

    def follow(self, text: str) -> None:
        for names, block in BLOCK.findall(text):
            for name in names.split():
                for line in COMMAND.findall(block):
                    command, _, promised = line.replace("--token TOKEN", f"--token {self.token}").partition("# => ")
                    if found := TOKEN.search(self.run(name, command, promised.strip())):
                        self.token = found[1]

    def run(self, name: str, command: str, promised: str = "") -> str:
        said = self.machines[name].told(command, promised)
        self.checks.hold(said.held, f"{name}# {command.splitlines()[0][:110]}{f' => {promised}' if promised else ''}")
        if not said.held:
            raise RuntimeError(f"exit status {said.code}: {said.text}")
        return said.text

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
    site.redis("db2", "MSET papers:1 signed plain 1", "OK")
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

    site.checks.hold(comes(is_archived), f"the archive of {name} has every write")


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
        site.checks.hold(code != 0 and cause in text, f"refused with the cause: {text.strip()[:200]}")


def check_pruning(site: Site) -> None:
    site.run("db3", f"printf 'snapshot_interval_s = 1\\nretain_s = 2\\n' >> {NODE}/node.toml; systemctl restart lightcone")
    started_ms = time.time() * 1000

    def is_pruned() -> bool:
        timelines = json.loads(site.machines["db3"].run(f"{ARCHIVE} --json")[1])["timelines"]
        return max(timeline["from_ms"] for timeline in timelines) > started_ms

    site.checks.hold(comes(is_pruned), "old snapshots are deleted from the bucket")


def lose_the_ca_key(site: Site) -> None:
    site.destroy("db1")
    site.machines["db3"].run(f"echo {site.run('db2', f'cat {NODE}/http.token').strip()} > /tmp/db2.token")
    site.follow(section(RECOVERY, "## Recover from the loss of the CA key"))
    for name in ("db2", "db3"):
        site.run(name, f"grep -c BEGIN {NODE}/authority.pem", "1")
        site.run(name, "systemctl restart lightcone")
    site.redis("db2", "SET new-ca works", "OK")
    site.redis("db3", "GET new-ca", "works")
    site.run("db2", f". {NODE}/operator.sh; lightcone region invite us-east | grep -c -m1 -e --token", "1")


def play(options: argparse.Namespace, checks: Checks) -> None:
    data, tarball = options.data.resolve(), options.tarball.resolve()
    s3 = Seaweed(options.weed, data / "s3", [f"shop-{region}" for region in REGIONS])
    old = Site(data / "old", tarball, s3, checks)
    install = BLOCK.search(section(RECOVERY))[2].splitlines()[0]
    checks.hold(install in section("start/install.md"), "the recovery page installs as the install page does")
    for name in NAMES:
        old.run(name, install)
    old.follow(section("start/first-cluster.md"))
    s3.wait_ready()
    old.follow(section("operate/backup.md"))
    second = fill_and_flush(old)
    old.destroy(*NAMES)

    new = Site(data / "new", tarball, s3, checks)
    new.follow(section(RECOVERY, "### 1.", "### 2."))
    new.follow(section("operate/backup.md", "### Write the archive settings", "### Turn it on"))
    new.follow(section(RECOVERY, "### 2.", "## What a restore contains").replace(EXAMPLE_TIME, second))
    check_restored(new)
    check_refusals(new)
    check_pruning(new)
    lose_the_ca_key(new)


def main() -> None:
    enter()
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tarball", type=Path, required=True, metavar="FILE", help="from `cargo xtask package`")
    parser.add_argument("--weed", required=True, metavar="FILE", help="the SeaweedFS program")
    parser.add_argument("--binary", metavar="FILE", help="ignored: the machines install the tarball")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="emptied first, and kept")
    options = parser.parse_args()
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    checks = Checks()
    # The pages have loops that wait for ever.
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("the test takes too long"))
    signal.alarm(420)
    try:
        play(options, checks)
    except (Exception, SystemExit) as error:  # noqa: BLE001 - every error is reported as a failure
        traceback.print_exc(limit=-4, chain=False)
        checks.hold(False, f"stopped by {type(error).__name__}: {error}")
    print(checks.total(), flush=True)
    # The kernel ends the shells and the servers with this process, the first of its namespace.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    main()
