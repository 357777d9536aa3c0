"""A real server on a disk that fills up: it refuses writes clearly, goes on reading, goes on writing by itself once there is
space, and loses nothing that it acknowledged. Its journal stays small while everybody has it.

Two regions as real processes, one of them on a tmpfs of its own. Ends by itself; kills only what it started."""

import argparse
import functools
import hashlib
import shutil
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

TESTS = Path(__file__).parents[1]
# What the scenarios about crashes and presets share with this: a cluster of our own, spare ports.
sys.path[:0] = [str(TESTS), str(TESTS / "crash"), str(TESTS / "presets")]

import cluster
import redis
from checks import Checks
from cluster import Cluster, Node, Sizes, template
from descriptors import a_system_without_descriptors, more_clients_than_files
from polling import TIMEOUT_S, comes
from small_disk import SmallDisk, enter

MIB = 1 << 20
SMALL, FAR = "us-east", "eu-west"
DISK_MIB, RESERVE_MIB = 96, 16
VALUE = 8192


class Scene:
    """Two regions, the small disk under one of them, and what was acknowledged."""

    def __init__(self, binary: str, home: Path, checks: Checks) -> None:
        self.checks = checks
        template(binary, home / "world", [])
        self.disk = SmallDisk(home / "disk", DISK_MIB)
        self.cluster = Cluster(binary, home / "world")
        self.small, self.far = self.cluster.named(SMALL), self.cluster.named(FAR)
        # The nodes start empty: a data directory may not move from one disk to another.
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
        on_small_disk(self.small, self.disk.at / "data")
        self.acknowledged: dict[str, str] = {}
        for node in self.cluster.nodes:
            self.cluster.start(node, Sizes(1, 1, 1))
        for node in self.cluster.nodes:
            self.wait(lambda node=node: status(node)["takes_writes"], f"{node.name} takes writes")

    def start(self, node: Node) -> None:
        self.cluster.start(node, Sizes(1, 1, 1))
        self.wait(lambda: status(node)["takes_writes"], f"{node.name} takes writes")

    def write(self, key: str, version: int) -> redis.RedisError | None:
        """One write at the small disk; what it was told instead of OK."""
        value = text_of(key, version)
        try:
            client(self.small).set(key, value)
        except redis.RedisError as error:
            return error
        self.acknowledged[key] = value
        return None

    def hold(self, held: bool, claim: str) -> None:
        self.checks.hold(held, claim)

    def wait(self, until: Callable[[], Any], what: str) -> None:
        """Claims that something becomes true."""
        self.hold(comes(until), what)

    def wrong(self, node: Node) -> list[str]:
        """Acknowledged keys that a region does not have as they should be."""
        keys = list(self.acknowledged)
        found = [value for at in range(0, len(keys), 100) for value in client(node).mget(keys[at : at + 100])]
        return [key for key, value in zip(keys, found, strict=True) if value != self.acknowledged[key]]


def on_small_disk(node: Node, data: Path) -> None:
    """From now on the node is configured to live there."""
    usual = node.settings

    def settings(sizes: Sizes, peers: list[Node], alone: bool) -> dict[str, Any]:
        told = usual(sizes, peers, alone)
        told["data_dir"] = str(data)
        told["storage"]["disk_reserve_bytes"] = RESERVE_MIB * MIB
        told["storage"]["journal_truncate"] = True
        return told

    node.settings = settings


def status(node: Node) -> dict[str, Any]:
    return node.region.status()


@functools.cache
def client(node: Node) -> redis.Redis:
    return redis.Redis(port=node.region.resp_port, decode_responses=True, socket_timeout=TIMEOUT_S, retry=None)


def text_of(key: str, version: int) -> str:
    """Text that nobody compresses to nothing."""
    return "".join(hashlib.sha512(f"{key} {version} {k}".encode()).hexdigest() for k in range(VALUE // 128))


def is_disk_full(error: redis.RedisError | None) -> bool:
    return error is not None and str(error).startswith("DISKFULL")


def journal_stays_small(scene: Scene) -> None:
    """Three times the disk's size is written, over and over the same keys, while every region has it all."""
    highest = 0
    for number in range(3 * DISK_MIB * MIB // VALUE):
        error = scene.write(f"again{number % 500}", number)
        if error:
            return scene.hold(False, f"write {number} is taken: {error}")
        if number % 200 == 0:
            # The journal keeps what the other region lacks, so the writer must not run ahead of it.
            comes(lambda: not any(peer["unconfirmed_entries"] for peer in status(scene.small)["peers"] if peer["region"] == FAR))
            highest = max(highest, status(scene.small)["journal_bytes"])
    scene.hold(True, f"{3 * DISK_MIB} MiB were written to a disk of {DISK_MIB} MiB; the journal had {highest / MIB:.1f} MiB at most")
    scene.hold(highest < DISK_MIB * MIB / 2, "it stayed below half of the disk")
    told = status(scene.small)["journal"]
    scene.hold(told["dropped_bytes"] > DISK_MIB * MIB, f"status says that {told['dropped_bytes']} bytes were dropped")
    scene.wait(lambda: status(scene.small)["digest"] == status(scene.far)["digest"], "both regions are equal")


def journal_waits_for_the_absent(scene: Scene) -> None:
    """What a region lacks stays until it has it, and status names that region."""
    scene.far.kill()
    before = status(scene.small)["journal"]["dropped_bytes"]
    for number in range(8 * MIB // VALUE):
        scene.write(f"absent{number % 200}", number)
    # The node checks every few seconds which part of the journal it can drop.
    time.sleep(4)
    comes(lambda: FAR in (status(scene.small)["journal"]["kept_for"] or ""))
    told = status(scene.small)["journal"]
    scene.hold(FAR in (told["kept_for"] or ""), f"status says for whom it is kept: {told['kept_for']}")
    kept = status(scene.small)["journal_bytes"]
    scene.hold(kept >= 8 * MIB, f"all of it is there: {kept} bytes")
    # A restart has heard nobody yet, so it may drop nothing either.
    scene.small.kill()
    scene.start(scene.small)
    scene.hold(status(scene.small)["journal"]["dropped_bytes"] <= told["dropped_bytes"], "a restart drops nothing of it")
    scene.start(scene.far)
    scene.wait(lambda: status(scene.small)["digest"] == status(scene.far)["digest"], "the absent one gets it all")
    scene.wait(lambda: status(scene.small)["journal"]["dropped_bytes"] > before + 4 * MIB, "and then it goes")


def the_reserve_is_kept(scene: Scene) -> None:
    """Writes are refused while there is still space for replication; reads and deletes continue."""
    scene.disk.leave((RESERVE_MIB + 14) * MIB)
    told = fill(scene, "fill")
    scene.hold(is_disk_full(told), f"a write is refused: {told}")
    print(f"       {scene.disk.free / MIB:.1f} MiB are free then", flush=True)
    # Flushing and deleting files keeps freeing some space, which would let writes continue.
    with scene.disk.held_at((RESERVE_MIB - 6) * MIB):
        nothing_new_goes(scene)
    scene.disk.empty()
    scene.wait(lambda: scene.write("space again", 1) is None, "with free space again, writes resume by themselves")
    scene.wait(lambda: status(scene.small)["trouble"] == "", "and nothing troubles the node")


def nothing_new_goes(scene: Scene) -> None:
    """Less than the reserve is free, and stays so."""
    scene.wait(lambda: not status(scene.small)["takes_writes"], "status says that it takes no writes")
    scene.hold("disk" in status(scene.small)["trouble"], "and why")
    scene.hold(scene.wrong(scene.small) == [], f"{len(scene.acknowledged)} acknowledged keys can be read meanwhile")
    refused = scene.write("fill0", 77)
    scene.hold(is_disk_full(refused), f"writing over something is refused too: {refused}")
    gone = next(iter(scene.acknowledged))
    scene.hold(client(scene.small).delete(gone) == 1, "removing is not")
    del scene.acknowledged[gone]
    client(scene.far).set("from afar", "arrives")
    scene.wait(lambda: client(scene.small).get("from afar") == "arrives", "what another region writes arrives")


def everything_is_deleted(scene: Scene) -> None:
    """A disk fills up with new keys, and then clients remove all of them: that alone has to free space."""
    scene.small.stop()
    # Usual sizes beside such a disk: nothing is flushed or dropped because so much has changed.
    scene.cluster.start(scene.small, Sizes(dirty_mib=32, segment_mib=8, cache_mib=16))
    scene.wait(lambda: status(scene.small)["takes_writes"], f"{scene.small.name} takes writes")
    told = fill(scene, "all")
    scene.hold(is_disk_full(told) and " more are" in str(told), f"the refusal says how much must be freed: {told}")
    small, begun = client(scene.small), time.monotonic()
    keys = small.keys("*")
    for at in range(0, len(keys), 500):
        small.delete(*keys[at : at + 500])
    scene.acknowledged.clear()
    scene.wait(lambda: scene.write("space again", 3) is None, f"{len(keys)} keys were deleted, and writes resume by themselves")
    print(f"       after {time.monotonic() - begun:.1f} s, with {scene.disk.free / MIB:.1f} MiB free", flush=True)
    scene.wait(lambda: scene.disk.free > 60 * MIB, "all of their space is freed")
    scene.wait(lambda: status(scene.small)["takes_writes"], "and the node has noticed")
    refilled = sum(scene.write(f"refill{number}", number) is None for number in range(20 * MIB // VALUE))
    scene.hold(refilled == 20 * MIB // VALUE, f"there is space for {refilled} new keys")
    scene.small.stop()
    scene.start(scene.small)
    scene.hold(scene.wrong(scene.small) == [], "which a restart finds")
    scene.wait(lambda: status(scene.small)["digest"] == status(scene.far)["digest"], "both regions are equal")


def a_disk_without_a_byte(scene: Scene) -> None:
    """Something else fills the disk at once, under load; nothing of the reserve is left."""
    stop, told = threading.Event(), []

    def load(part: int) -> None:
        number = 0
        while not stop.is_set():
            error = scene.write(f"load{part}x{number % 300}", number)
            number += 1
            if error:
                told.append(error)
                # Whether it was taken is not known, so nobody may count on either.
                scene.acknowledged.pop(f"load{part}x{(number - 1) % 300}", None)
                time.sleep(0.1)

    threads = [threading.Thread(target=load, args=(part,)) for part in range(4)]
    for thread in threads:
        thread.start()
    time.sleep(1)
    with scene.disk.held_at(0):
        comes(lambda: any(is_disk_full(error) for error in told))
        # The node's flushes and truncations meet the full disk too.
        time.sleep(5)
    kinds = {str(error).split()[0] for error in told}
    scene.hold(bool(told) and kinds <= {"DISKFULL", "Connection"}, f"{len(told)} writes were refused, with {kinds}")
    scene.hold(any(is_disk_full(error) for error in told), "the refusals say why")
    doubtful = sum("not durable" in str(error) for error in told)
    print(f"       {doubtful} of them had been taken before", flush=True)
    old = [key for key in list(scene.acknowledged) if not key.startswith("load")][:500]
    read = client(scene.small).mget(old)
    scene.hold(read == [scene.acknowledged[key] for key in old], "what was there before can be read")
    scene.hold(scene.small.ended_by_itself() == "", "the server lives")
    scene.disk.empty()
    scene.wait(lambda: scene.write("after all", 2) is None, "with free space again, writes resume by themselves")
    stop.set()
    for thread in threads:
        thread.join()
    scene.hold(scene.wrong(scene.small) == [], "what was acknowledged is there")
    scene.wait(lambda: scene.wrong(scene.far) == [], "and in the other region")


def killed_while_full(scene: Scene) -> None:
    """SIGKILL on a full disk, then a start with free space: everything acknowledged is there."""
    scene.disk.leave((RESERVE_MIB + 4) * MIB)
    fill(scene, "kill")
    scene.disk.leave(0)
    fill(scene, "kill", at_most=50)
    scene.small.kill()
    scene.disk.empty()
    scene.start(scene.small)
    scene.hold(scene.wrong(scene.small) == [], f"after SIGKILL, all {len(scene.acknowledged)} acknowledged keys are there")
    scene.hold(scene.write("next life", 1) is None, "and it takes writes")
    scene.wait(lambda: status(scene.small)["digest"] == status(scene.far)["digest"], "both regions are equal")
    panics = [line for node in scene.cluster.nodes for line in node.complaints() if "panicked" in line]
    scene.hold(panics == [], f"nobody panicked {panics[:1]}")


def fill(scene: Scene, name: str, at_most: int = 20_000) -> redis.RedisError | None:
    """Writes new keys until one is refused; what that was told."""
    for number in range(at_most):
        if error := scene.write(f"{name}{number}", number):
            scene.acknowledged.pop(f"{name}{number}", None)
            return error
    return None


SCENARIOS = [
    journal_stays_small,
    journal_waits_for_the_absent,
    the_reserve_is_kept,
    a_disk_without_a_byte,
    killed_while_full,
]
SHORT = [the_reserve_is_kept, killed_while_full]
# Filling a disk with usual sizes takes a minute.
LONG = [everything_is_deleted]
# These enlarge the disk, so they run last.
DESCRIPTORS = [more_clients_than_files, a_system_without_descriptors]


def main() -> int:
    enter()
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    checks = Checks()
    cluster.BASES[:] = range(15_500, 16_000, 20)
    scene = Scene(options.binary, options.data, checks)
    try:
        for scenario in SHORT if options.short else SCENARIOS + (LONG if options.long else []) + DESCRIPTORS:
            print(f"-- {scenario.__name__.replace('_', ' ')}: {scenario.__doc__}", flush=True)
            scenario(scene)
    except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
        traceback.print_exc(limit=-4, chain=False)
        checks.hold(False, f"all scenarios: broke off with {type(error).__name__}: {error}")
    finally:
        scene.cluster.end()
        if checks.failed:
            shutil.copytree(scene.disk.at / "data", options.data / "kept", ignore_dangling_symlinks=True)
        scene.disk.unmount()
    print(checks.total())
    return 1 if checks.failed else 0


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="recreated; kept if something failed")
    form = parser.add_mutually_exclusive_group()
    form.add_argument("--short", action="store_true", help="only the reserve, and a kill on a full disk")
    form.add_argument("--long", action="store_true", help="also that all keys of a full disk are deleted")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
