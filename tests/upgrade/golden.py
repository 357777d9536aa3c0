"""Data directories that earlier releases wrote: each release opens them and says the same of them.

`golden/NAME.tar.xz` has the `data` directories of three regions; `golden/NAME.json` what clients saw before they were
ended, one in order, two with SIGKILL. `python golden.py --binary FILE --name NAME --data DIR` makes a pair, once for each release."""

import argparse
import hashlib
import json
import os
import shutil
import sys
import tarfile
import time
from pathlib import Path
from typing import Any

TESTS = Path(__file__).parents[1]
sys.path[:0] = [str(TESTS), str(TESTS / "crash")]

import cluster
import golden_homes
from cluster import Cluster, Node, Sizes, template
from golden_homes import client as client_of
from harness import wait_until
from harness.contents import contents
from harness.ports import BLOCK, port_block
from mixture import asked, session, url
from programs import Program
from rounds import equal, quiet

GOLDEN = Path(__file__).parent / "golden"
# Losses are kept for good: a golden directory gets old.
FOREVER = ["--ledger-age-max", "36500d"]
LEDGER, SIDE_BY_SIDE, PLACED, JSON = "ledger", "beside", "placed", "document"
TABLES = [
    [LEDGER, "--merge", "lww", *FOREVER],
    [SIDE_BY_SIDE, "--merge", "siblings", "--ack", "majority", *FOREVER],
    [JSON, "--merge", "json(items: union by sku, qty: max)", *FOREVER],
    ["fresh", "--ack", "regions(2)", "--read", "bounded(5s)"],
    [PLACED, "--placement", "eu-west,us-east", "--read", "eventual"],
]


def seen(node: Node, has_homes: bool) -> dict[str, Any]:
    """What of a region must be the same for ever."""
    status = node.region.status()
    tables = [table for table in asked(f"{url(node)}/v1/tables")["tables"] if table["name"] != golden_homes.MOVABLE]
    return {
        **(golden_homes.seen(node) if has_homes else {}),
        "digest": status["digest"],
        "keys": status["keys"],
        "vector": status["applied"],
        "replica": status["replica"],
        "contents": {key: short(value) for key, value in contents(client_of(node)).items()},
        "siblings": {key: client_of(node).execute_command("SIBLINGS", key) for key in SIBLINGS},
        "conflicts": losses(node),
        "tables": {table["name"]: {"version": table["version"], "policy": table["policy"]} for table in tables},
        "regions": sorted(region["name"] for region in asked(f"{url(node)}/v1/regions")["regions"]),
        "expiry": client_of(node).execute_command("PEXPIRETIME", "mortal"),
    }


def short(value: Any) -> Any:
    """A long text by its length and hash."""
    if isinstance(value, tuple | list):
        return [short(each) for each in value]
    if isinstance(value, str) and len(value) > 200:
        return f"{len(value)} characters, SHA-256 {hashlib.sha256(value.encode()).hexdigest()}"
    return value


def losses(node: Node) -> list[Any]:
    """Of the tables whose ledger is kept for good."""
    found = []
    for table in (LEDGER, JSON):
        for loss in asked(f"{url(node)}/v1/conflicts?table={table}&limit=1000")["conflicts"]:
            found.append([loss["id"], loss["rule"], loss["key"], loss["winner"]["value"], loss["loser"]["value"]])
    return sorted(found, key=str)


def agreed(nodes: list[Node]) -> bool:
    """All have heard everything; who may not have one table differs from the others, and is compared by them."""
    states = {node.name: node.region.status() for node in nodes}
    holders = {name: states[name] for name in ("eu-west", "us-east")}
    vectors = {str(state["applied"]) for state in states.values()}
    return len(vectors) == 1 and equal(holders) and all(quiet(state) for state in states.values())


def make(binary: str, name: str, home: Path) -> None:
    """A world with something of every format, ended: one node in order, two with SIGKILL."""
    shutil.rmtree(home, ignore_errors=True)
    home.parent.mkdir(parents=True, exist_ok=True)
    # Releases from level 12 on would give the keys `{bull}:…` to the table `bull`.
    untagged = ["--hash-tags", "off"] if Program("new", binary).has_handovers() else []
    template(binary, home, TABLES + [[*table, *untagged] for table in golden_homes.TABLES])
    world = Cluster(binary, home)
    try:
        begin(world, alone=False)
        together(world)
        wait_until(lambda: agreed(world.nodes), "the regions agree")
        for node in world.nodes:
            node.stop()
        begin(world, alone=True)
        apart(world)
        for node in world.nodes:
            node.hear_others()
        wait_until(lambda: agreed(world.nodes), "the regions agree again")
        after(world)
        wait_until(lambda: agreed(world.nodes), "and once more")
        golden_homes.write(world, lambda: wait_until(lambda: agreed(world.nodes), "the regions agree on the home tables"))
        told: dict[str, Any] = {node.name: seen(node, has_homes=True) for node in world.nodes}
        told["session"] = session(world.nodes[0])
        world.nodes[0].stop()
        for node in world.nodes[1:]:
            node.kill()
    finally:
        world.end()
    GOLDEN.mkdir(exist_ok=True)
    (GOLDEN / f"{name}.json").write_text(json.dumps(told, indent=1, sort_keys=True) + "\n")
    pack(home, GOLDEN / f"{name}.tar.xz", "*/data/**/*")


def begin(world: Cluster, alone: bool) -> None:
    for node in world.nodes:
        # Small, so that records are written and segments are begun.
        world.start(node, Sizes(1, 1, 1), alone=alone)
    for node in world.nodes:
        wait_until(lambda n=node: n.region.status()["takes_writes"], f"{node.name} takes writes")


def together(world: Cluster) -> None:
    """Writes that know of each other."""
    for at, node in enumerate(world.nodes):
        client = client_of(node)
        for number in range(40):
            client.set(f"text:{node.name}:{number}", f"value {number} " * (1 + number % 5))
        client.set(f"large:{node.name}", "abcdefghij" * 30_000)
        client.incrby("counter", 100 + at)
        client.incrbyfloat("float", 0.5)
        client.hset("hash", mapping={f"field {k} of {node.name}": f"is {k}" for k in range(10)})
        client.sadd("set", *(f"member {k} of {node.name}" for k in range(10)))
        client.zadd("sorted", {f"member {k} of {node.name}": k / 8 for k in range(10)})
        client.set(f"gone:{node.name}", "1")
    for node in world.nodes:
        client_of(node).delete(f"gone:{node.name}")
    first = client_of(world.nodes[0])
    first.set("mortal", "later", pxat=4_000_000_000_000)
    with first.pipeline(transaction=True) as both:
        both.set("one", "1").set("other", "2").execute()
    holder = world.named("us-east")
    for number in range(5):
        client_of(holder).set(f"{PLACED}:{number}", f"only here and there {number}")


def apart(world: Cluster) -> None:
    """Writes that do not know of each other: nobody hears anybody."""
    for at, node in enumerate(world.nodes):
        client = client_of(node)
        client.incrby("counter", 7 * (at + 1))
        client.set(f"{LEDGER}:one", f"written in {node.name}")
        client.set(f"{JSON}:order", json.dumps({"items": [{"sku": node.name, "n": at}], "qty": at, "by": node.name}))
        client.sadd("set", f"apart in {node.name}")
        client.srem("set", "member 1 of us-east") if at == 0 else None
        client.set("string or hash", "text") if at else client.hset("string or hash", "a", "1")
        client.expire("text:us-east:1", 3_000_000_000 + at)
        client.zadd("sorted", {"contested": at})


def after(world: Cluster) -> None:
    """What replaces or stands beside something."""
    for node in world.nodes:
        client = client_of(node)
        client.execute_command("RESOLVE", f"{SIDE_BY_SIDE}:cart", "-", f"cart of {node.name}")
    client = client_of(world.nodes[0])
    client.set("text:us-east:0", "written over")
    client.hdel("hash", "field 3 of us-east")
    client.zrem("sorted", "member 2 of us-east")


def pack(home: Path, archive: Path, pattern: str) -> None:
    """The files that match the pattern, sorted, without times and owners."""

    def bare(info: tarfile.TarInfo) -> tarfile.TarInfo:
        info.mtime, info.uid, info.gid, info.uname, info.gname, info.mode = 0, 0, 0, "", "", 0o644
        return info

    with tarfile.open(archive, "w:xz", preset=9) as packed:
        for path in sorted(path for path in home.glob(pattern) if path.is_file()):
            packed.add(path, path.relative_to(home).as_posix(), filter=bare)


def unpack(archive: Path, home: Path) -> None:
    """With holes where there are zeros: files are made longer ahead of what is written."""
    with tarfile.open(archive, "r:xz") as packed:
        for info in packed:
            at = home / info.name
            assert at.resolve().is_relative_to(home.resolve()), "inside of the directory"
            at.parent.mkdir(parents=True, exist_ok=True)
            source = packed.extractfile(info)
            at.touch(mode=0o600)
            with at.open("wb") as file:
                while block := source.read(1 << 16):
                    file.seek(len(block), 1) if block.count(0) == len(block) else file.write(block)
                file.truncate(info.size)


SIBLINGS = [f"{SIDE_BY_SIDE}:cart"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone that writes")
    parser.add_argument("--name", required=True, help="of the pair")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="recreated")
    options = parser.parse_args()
    os.environ["LIGHTCONE_DEV_SQL_BASE"] = "off"
    began = time.monotonic()
    with port_block() as first:
        cluster.BASES = list(range(first, first + BLOCK, 20))
        make(options.binary, options.name, options.data.resolve())
    size = (GOLDEN / f"{options.name}.tar.xz").stat().st_size
    print(f"{options.name}: {size} bytes, {time.monotonic() - began:.1f} s")


if __name__ == "__main__":
    main()
