"""Data that a release wrote for one feature each: this release must open it, show the same contents, and continue with it.

`golden/RELEASE/NAME.tar.xz` has the files, and `NAME.json` the replies of that release. To write them, once for each release:
`WEED=FILE python fixtures.py --binary FILE --name RELEASE --data DIR`, with a program that has the feature `bucket`.

The files have no private key of a certificate, and no configuration: the program under test creates both."""

import argparse
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

TESTS = Path(__file__).parents[1]
sys.path[:0] = [str(TESTS), *(str(TESTS / other) for other in ("crash", "bucket"))]

import redis
import sql_data
from cluster import pass_for_the_first
from golden import GOLDEN, pack
from harness import Cluster, Node, wait_until
from harness.ports import port_block
from harness.waiting import TIMEOUT_S
from seaweedfs import BUCKET, KEY_ID, SECRET, SeaweedFs

REGION = "us-east"
REGION_KEY = hashlib.sha256(b"the region key of the upgrade fixtures").hexdigest()
YEAR_2096_MS = 4_000_000_000_000
QUEUED = {"seen:ann": "second", "seen:bob": "x" * 500}


class Site:
    """A directory and ports for the processes of one fixture. `files` has the contents of its tar file."""

    def __init__(self, program: str, directory: Path, stack: ExitStack) -> None:
        self.program, self.directory, self.stack = Path(program).resolve(), directory, stack
        self.files = directory / "files"
        self.files.mkdir(parents=True)
        self.base_port = stack.enter_context(port_block())
        self.ports = iter(range(self.base_port, self.base_port + 200, 3))
        self.key_config = directory / "encryption.toml"
        self.encryption = ""

    def encrypt(self) -> None:
        """Encrypts the nodes and edges that are created from now on."""
        key = self.directory / "region.key"
        key.touch(mode=0o600)
        key.write_text(f"{REGION_KEY}\n")
        self.encryption = section("encryption", provider="file", key_file=str(key))
        self.key_config.write_text(self.encryption)

    def node(self, region: str = REGION, inviter: Node | None = None) -> Node:
        """The first node of a new cluster, or a remote node of the inviter's cluster. It is not started."""
        port, invitation = next(self.ports), ("--remote", "--absence-max", "3650d")
        node = Node(self.program, self.directory / f"node-{port}", port, region, inviter, invitation=invitation)
        node.configure(self.encryption)
        self.stack.callback(node.stop)
        return node

    def run(self, *words: object) -> str:
        command = [str(self.program), *map(str, words)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stdout}{done.stderr}"
        return done.stdout

    def save(self, data: Path, name: str) -> None:
        shutil.move(data, self.files / name)

    def load(self, name: str, data: Path) -> None:
        """Replaces a data directory by a saved one."""
        shutil.rmtree(data, ignore_errors=True)
        shutil.move(self.files / name, data)
        pass_for_the_first(data)


def section(name: str, **settings: object) -> str:
    return f"\n[{name}]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())


def start(node: Node) -> redis.Redis:
    node.start()
    wait_until(lambda: node.http("GET", "/status")[1]["takes_writes"], "the node accepts writes")
    return node.redis()


def dev_cluster(site: Site, *options: str) -> Cluster:
    cluster = Cluster(site.program, site.directory, site.base_port, options=(*options, "--rtt-scale", "0.1"))
    site.stack.callback(cluster.stop)
    cluster.wait_ready()
    return cluster


def save_cluster(site: Site, cluster: Cluster) -> None:
    cluster.stop()
    for data in sorted(cluster.data.glob("*/data")):
        site.save(data, data.parent.name)


def load_cluster(site: Site, cluster: Cluster) -> None:
    """Restarts the cluster with the saved data directories."""
    cluster.stop()
    for data in sorted(cluster.data.glob("*/data")):
        site.load(data.parent.name, data)
    cluster.start()
    cluster.wait_ready()


# The Redis records of the fixtures.


def write_records(client: redis.Redis, batch: int) -> None:
    """Writes every data type. A second batch changes and extends the keys of the first."""
    for command in (
        ("SET", f"text:{batch}", f"value {batch}"),
        ("SET", "large", str(batch) * 5000),
        ("SET", "expiring", batch, "PXAT", YEAR_2096_MS + batch),
        ("INCRBY", "counter", 10 * batch),
        ("INCRBYFLOAT", "decimal", "0.1"),
        ("HSET", "hash", f"field {batch}", batch),
        ("HPEXPIREAT", "hash", YEAR_2096_MS, "FIELDS", 1, f"field {batch}"),
        ("SADD", "set", batch),
        ("ZADD", "sorted", batch / 8, f"member {batch}"),
        ("RPUSH", "list", "a", batch),
        ("XADD", "stream", "*", "batch", batch),
        ("SETBIT", "bits", 5000 * batch, 1),
        ("PFADD", "visitors", "ann", batch),
        ("QUOTA.CREATE", "stock", 90),
        ("SET", f"deleted:{batch}", 1),
        ("DEL", "deleted:1"),
        ("ACL", "SETUSER", f"user{batch}", "on", ">password", "~text:*", "+get"),
    ):
        client.execute_command(*command)


def records(client: redis.Redis) -> dict[str, Any]:
    """The unparsed replies of commands that read all those keys."""
    client.response_callbacks.clear()
    reads = (
        "DBSIZE", "GET text:1", "GET text:2", "STRLEN large", "GETRANGE large 4990 -1", "PEXPIRETIME expiring",
        "GET counter", "GET decimal", "HLEN hash", "SMISMEMBER set 1 2 3", "ZRANGE sorted 0 -1 WITHSCORES",
        "LRANGE list 0 -1", "XRANGE stream - +", "BITCOUNT bits", "BITPOS bits 1", "PFCOUNT visitors", "EXISTS stock",
        "EXISTS deleted:1", "EXISTS deleted:2", "ACL USERS",
    )  # fmt: skip
    replies = {read: client.execute_command(*read.split()) for read in reads}
    return {**replies, "field expiry": client.execute_command("HPEXPIRETIME", "hash", "FIELDS", 2, "field 1", "field 2")}


def assert_usable(client: redis.Redis, expected: dict[str, Any]) -> None:
    """Checks all records, and writes over them."""
    assert records(client) == expected
    assert client.incrby("counter", 1) == int(expected["GET counter"]) + 1
    assert client.rpush("list", "new") == len(expected["LRANGE list 0 -1"]) + 1


# One node, with its backups, its archive, a cursor of its change feed, and the queue of an edge.


def write_node(site: Site) -> dict[str, Any]:
    node, files = site.node(), site.files
    (files / "archive").mkdir()
    node.configure(section("archive", url=str(files / "archive"), location=REGION, interval_ms=200))
    backup = ("backup", "--region", REGION, "--to", files / "backups", "--at", node.url, "--json")
    write_records(start(node), 1)
    expected = {"first records": records(node.redis())}
    site.run(*backup)
    expected["cursor"] = changes(site, node)[-1]["cursor"]
    # The first batch is in the record store after this, and the second one only in the journal.
    node.stop()
    start(node)
    wait_archived(site, node)
    expected["first time"] = f"{datetime.now(UTC):%Y-%m-%d %H:%M:%S.%f}"[:-3]
    write_records(node.redis(), 2)
    expected["records"] = records(node.redis())
    # A restore to a time takes the latest users.
    expected["first records"]["ACL USERS"] = expected["records"]["ACL USERS"]
    expected["changes"] = changes_after(site, node, expected["cursor"])
    assert len(expected["changes"]) > 10
    assert json.loads(site.run(*backup, "--incremental"))["kind"] == "increment"
    wait_archived(site, node)
    with edge(site, node) as client:
        node.kill()
        wait_until(lambda: not client.info("edge")["upstream_connected"], "the edge loses its node")
        for key, value in [("seen:ann", "first"), *QUEUED.items()]:
            assert client.set(key, value)
    site.save(node.data, "data")
    return expected


def verify_node(site: Site, expected: dict[str, Any]) -> None:
    node = site.node()
    site.load("data", node.data)
    client = start(node)
    assert changes_after(site, node, expected["cursor"]) == expected["changes"]
    assert_usable(client, expected["records"])
    assert client.execute_command("QUOTA.RESERVE", "stock", 2) == 88, "the node still has its share of a quota"
    with edge(site, node):
        wait_until(lambda: client.exists("seen:bob"), "the edge sends its queue")
    assert client.mget(*QUEUED) == list(QUEUED.values()), "the edge sends its queue in order"
    node.stop()
    for state, source, *options in (
        ("records", "backups"),
        ("records", "archive"),
        ("first records", "archive", "--to-time", expected["first time"]),
    ):
        node = site.node()
        site.run("restore", "--config", node.config, "--from", site.files / source, *options)
        assert_usable(start(node), expected[state])
        node.stop()


def changes(site: Site, node: Node, *options: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in site.run("changes", "default", "--at", node.url, *options).splitlines()]


def changes_after(site: Site, node: Node, cursor: str) -> list[list[Any]]:
    events = changes(site, node, f"--cursor={cursor}")
    return [[event[name] for name in ("id", "op", "key", "region")] for event in events if event["event"] == "change"]


def wait_archived(site: Site, node: Node) -> None:
    def reaches(ms: int) -> bool:
        command = [site.program, "archive", "--config", node.config, "--json"]
        done = subprocess.run(command, capture_output=True, timeout=TIMEOUT_S, check=False)
        return done.returncode == 0 and any((it["until_ms"] or 0) > ms for it in json.loads(done.stdout)["timelines"])

    now_ms = time.time_ns() // 1_000_000
    wait_until(lambda: reaches(now_ms), "the archive has all writes")


@contextmanager
def edge(site: Site, node: Node) -> Iterator[redis.Redis]:
    """An edge that has reached the node. It is killed at the end."""
    port = next(site.ports)
    command = [site.program, "edge", "--of", f"redis://127.0.0.1:{node.port}", "--listen", f"127.0.0.1:{port}"]
    command += ["--write-behind", "seen:*", "--data", site.files / "edge", "--exit-with-stdin"]
    command += ["--key-config", site.key_config] if site.encryption else []
    with (site.directory / "edge.log").open("a") as log, subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log) as process:
        try:
            client = redis.Redis(host="127.0.0.1", port=port, decode_responses=True, socket_timeout=TIMEOUT_S, retry=None)
            wait_until(lambda: "age_ms" in client.info("edge"), "the edge connects")
            yield client
        finally:
            process.kill()


def write_encrypted(site: Site) -> dict[str, Any]:
    site.encrypt()
    expected = write_node(site)
    assert not any(b"text:1" in path.read_bytes() for path in site.files.rglob("*") if path.is_file())
    return expected


def verify_encrypted(site: Site, expected: dict[str, Any]) -> None:
    site.encrypt()
    verify_node(site, expected)


# Three regions with two shards, and tables of the levels 12 and 13.

SHARDED_TABLES = {"agreed": ("--preset", "external"), "homed": ("--home", "eu-west", "--hash-tags", "on")}
SHARDED_KEYS = [key for table in SHARDED_TABLES for key in (*(f"{table}:{n}" for n in range(8)), f"{{{table}}}:tagged")]


def write_shards(site: Site) -> dict[str, Any]:
    cluster = dev_cluster(site, "--shards", "2")
    client = cluster.redis(REGION)
    for table, options in SHARDED_TABLES.items():
        cluster.create_table(table, *options)
        for shard in ("0", "1"):
            wait_until(lambda t=table, s=shard: cluster.run("table", "show", t, "--shard", s).returncode == 0, "both shards have it")
    for batch in (1, 2):
        write_records(client, batch)
    for key in SHARDED_KEYS:
        wait_until(lambda key=key: client.set(key, key), f"{key} accepts writes")
    expected = {"records": records(client), "session": cluster.http("POST", "/v1/sessions")[1]["session"]}
    for region in cluster.regions:
        wait_until(lambda region=region: records(cluster.redis(region)) == expected["records"], f"{region} has all writes")
    save_cluster(site, cluster)
    return expected


def verify_shards(site: Site, expected: dict[str, Any]) -> None:
    cluster = dev_cluster(site, "--shards", "2")
    load_cluster(site, cluster)
    for region in cluster.regions:
        found = wait_until(lambda region=region: records(cluster.redis(region)), "both shards respond")
        assert found == expected["records"], region
    assert_usable(cluster.redis(REGION), expected["records"])
    client = cluster.redis("ap-northeast")
    # Primaries are elected again after the start. `GETSET` with an id can be retried until then.
    old = [wait_until(lambda k=key: client.execute_command("WITH", "ID", "new", "GETSET", k, 1), key) for key in SHARDED_KEYS]
    assert old == SHARDED_KEYS, "consensus and home tables have their records and accept writes"
    headers = {"Lightcone-Session": expected["session"]}
    status = cluster.http("GET", "/v1/tables/default/records/text:1", node="eu-west", headers=headers)[0]
    assert status == 200, "a session token is accepted"


# A node with its records in a bucket.

PREFIX = "fixture"


def bucket_node(site: Site) -> tuple[SeaweedFs, Node]:
    (site.directory / "s3").mkdir()
    weed = os.environ["WEED"]
    s3 = SeaweedFs(os.path.abspath(weed) if "/" in weed else weed, site.directory / "s3", site.base_port + 280)
    site.stack.callback(s3.stop)
    s3.start_all()
    node = site.node()
    node.configure(section("bucket", **s3.settings(PREFIX)))
    return s3, node


def copy_object(s3: SeaweedFs, key: str, direction: str, file: Path) -> None:
    """`direction` is curl's option `--output` or `--upload-file`."""
    command = ["curl", "-sSf", "--noproxy", "*", "--create-dirs", "--aws-sigv4", "aws:amz:us-east-1:s3"]
    command += ["--user", f"{KEY_ID}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    subprocess.run([*command, direction, file, f"{s3.endpoint}/{BUCKET}/{key}"], timeout=TIMEOUT_S, check=True)


def write_bucket(site: Site) -> dict[str, Any]:
    s3, node = bucket_node(site)
    write_records(start(node), 1)
    # The first batch is in the bucket after this, and the second one only in the journal.
    node.stop()
    write_records(start(node), 2)
    expected = {"records": records(node.redis())}
    node.kill()
    for key in re.findall("<Key>(.*?)</Key>", s3.request("GET", f"?list-type=2&prefix={PREFIX}%2F")[1]):
        copy_object(s3, key, "--output", site.files / "objects" / key)
    shutil.rmtree(node.data / "bucket-cache")
    site.save(node.data, "data")
    return expected


def verify_bucket(site: Site, expected: dict[str, Any]) -> None:
    s3, node = bucket_node(site)
    objects = site.files / "objects"
    for file in sorted(path for path in objects.rglob("*") if path.is_file()):
        copy_object(s3, file.relative_to(objects).as_posix(), "--upload-file", file)
    site.load("data", node.data)
    assert_usable(start(node), expected["records"])
    written = records(node.redis())
    node.stop()
    assert records(start(node)) == written, "the node has its new writes after a flush and a restart"


# A region and a remote region, with a bundle on its way in each direction.


def earth_and_mars(site: Site) -> dict[str, Node]:
    earth = site.node("earth")
    start(earth)
    return {"earth": earth, "mars": site.node("mars", earth)}


def export(site: Site, sender: Node, region: str, *options: str) -> Path:
    words = ("bundle", "export", "--for", region, "--to", site.directory / "outbox", "--json", "--at", sender.url)
    return Path(json.loads(site.run(*words, *options))["file"])


def write_bundles(site: Site) -> dict[str, Any]:
    nodes = earth_and_mars(site)
    earth, mars = nodes.values()
    mars.start(healthy=False)
    site.run("bundle", "import", export(site, earth, "mars"), "--at", mars.url)
    site.run("bundle", "import", export(site, mars, "earth"), "--at", earth.url)
    write_records(earth.redis(), 1)
    export(site, earth, "mars", "--full").rename(site.files / "mars-1.bundle")
    write_records(earth.redis(), 2)
    export(site, earth, "mars").rename(site.files / "mars-2.bundle")
    wait_until(lambda: mars.redis().set("from-mars", "rock"), "mars accepts writes")
    export(site, mars, "earth").rename(site.files / "earth-1.bundle")
    expected = {"records": records(earth.redis())}
    expected["records"]["DBSIZE"] += 1
    for name, node in nodes.items():
        node.stop()
        site.save(node.data, name)
    shutil.copy(mars.directory / "bundle.key", site.files)
    shutil.copy(authority_of(earth), site.files / "authority.pem")
    return expected


def verify_bundles(site: Site, expected: dict[str, Any]) -> None:
    nodes = earth_and_mars(site)
    earth, mars = nodes.values()
    newest_level = level(earth)
    earth.stop()
    mars.write_secret("bundle.key", (site.files / "bundle.key").read_text().strip())
    for name, node in nodes.items():
        site.load(name, node.data)
        # As during a replacement of the CA. A signature counts if its certificate was valid at the time of signing.
        authority_of(node).write_text(authority_of(node).read_text() + (site.files / "authority.pem").read_text())
        start(node)
        site.run("bundle", "import", *sorted(site.files.glob(f"{name}-*.bundle")), "--at", node.url)
    assert earth.redis().get("from-mars") == "rock", "a bundle of a remote region is imported"
    assert_usable(mars.redis(), expected["records"])
    assert level(earth) == level(mars), "the level stays until the remote region is known to be upgraded"
    site.run("bundle", "import", export(site, mars, "earth"), "--at", earth.url)
    assert records(earth.redis()) == records(mars.redis()), "a new bundle makes both regions equal"
    wait_until(lambda: level(earth) == newest_level, "that bundle lets the level rise")
    site.run("bundle", "import", export(site, earth, "mars"), "--at", mars.url)
    assert level(mars) == newest_level, "the next bundle raises the remote region's level"


def level(node: Node) -> int:
    return node.http("GET", "/status")[1]["control_plane"]["level"]


def authority_of(node: Node) -> Path:
    return node.directory / re.search(r'^authority\w* = "(.*)"', node.config.read_text(), re.MULTILINE)[1]


# A SQL database on one node, with its backup and its archive; and one with localities in three regions.


def sql_node(site: Site) -> tuple[Node, int]:
    node, port = site.node(), next(site.ports)
    node.configure(section("sql", listen=f"127.0.0.1:{port}"))
    return node, port


def write_sql(site: Site) -> dict[str, Any]:
    node, port = sql_node(site)
    (site.files / "archive").mkdir()
    node.configure(section("archive", url=str(site.files / "archive"), location=REGION, interval_ms=200))
    start(node)
    sql_data.create(port)
    sql_data.write(port, 1)
    # The first batch is in the record store after this, and the second one only in the journal.
    node.stop()
    start(node)
    sql_data.execute(port, sql_data.MIGRATION)
    sql_data.write(port, 2)
    expected = sql_data.contents(port)
    site.run("backup", "--region", REGION, "--to", site.files / "backups", "--at", node.url)
    wait_archived(site, node)
    node.kill()
    site.save(node.data, "data")
    return expected


def verify_sql(site: Site, expected: dict[str, Any]) -> None:
    for source in ("data", "backups", "archive"):
        node, port = sql_node(site)
        if source == "data":
            site.load(source, node.data)
        else:
            site.run("restore", "--config", node.config, "--from", site.files / source)
        start(node)
        sql_data.assert_usable(port, expected)
        node.stop()


def write_sql_regions(site: Site) -> dict[str, Any]:
    cluster = dev_cluster(site)
    port = cluster.sql_port(REGION)
    sql_data.create(port)
    sql_data.write(port, 1)
    sql_data.execute(port, *sql_data.LOCALITIES, sql_data.MIGRATION)
    sql_data.write(cluster.sql_port("ap-northeast"), 2)
    expected = sql_data.contents(port)
    save_cluster(site, cluster)
    return expected


def verify_sql_regions(site: Site, expected: dict[str, Any]) -> None:
    cluster = dev_cluster(site)
    load_cluster(site, cluster)
    with sql_data.connect(cluster.sql_port(REGION)) as connection:
        regions = connection.execute("SELECT crdb_region::text FROM customers ORDER BY email").fetchall()
    assert regions == [(REGION,), ("ap-northeast",)]
    sql_data.assert_usable(cluster.sql_port("eu-west"), expected)


FIXTURES: dict[str, tuple[Callable[[Site], dict[str, Any]], Callable[[Site, dict[str, Any]], None]]] = {
    "plain": (write_node, verify_node),
    "encrypted": (write_encrypted, verify_encrypted),
    "shards": (write_shards, verify_shards),
    "bucket": (write_bucket, verify_bucket),
    "bundles": (write_bundles, verify_bundles),
    "sql": (write_sql, verify_sql),
    "sql-regions": (write_sql_regions, verify_sql_regions),
}


def write_all(program: str, release: str, home: Path, names: Sequence[str]) -> None:
    (GOLDEN / release).mkdir(exist_ok=True)
    for name in names:
        shutil.rmtree(home / name, ignore_errors=True)
        with ExitStack() as stack:
            site = Site(program, home / name, stack)
            expected = FIXTURES[name][0](site)
        (GOLDEN / release / f"{name}.json").write_text(json.dumps(expected, indent=1, sort_keys=True) + "\n")
        pack(site.files, GOLDEN / release / f"{name}.tar.xz", "**/*")
        print(f"{name}: {(GOLDEN / release / f'{name}.tar.xz').stat().st_size} bytes")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the program of the release")
    parser.add_argument("--name", required=True, metavar="RELEASE", help="the first seven digits of its commit")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="a scratch directory")
    parser.add_argument("--only", action="append", choices=FIXTURES, help="write only this fixture; may be repeated")
    options = parser.parse_args()
    write_all(options.binary, options.name, options.data.resolve(), options.only or list(FIXTURES))
