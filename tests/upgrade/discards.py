"""Compares the entries in the journals of all nodes. Only a placement or a failover may remove ops from an entry."""

import ctypes
import ctypes.util
import json
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from cluster import Cluster, Node, Sizes
from examination import Finding
from harness import wait_until
from journal import Dot, Record

# For each table: the replica, its last valid write, and its last discarded write.
Ranges = dict[str, list[list[int]]]
WITHHELD = 9


@dataclass(frozen=True)
class Entry:
    """An entry, split as docs/formats/entry.md describes it."""

    header: bytes
    # The tag of the first op and its first field, which is a key or a table's name. `None` without ops.
    first_op: tuple[int, bytes] | None

    @staticmethod
    def of(payload: bytes) -> "Entry":
        at = 1

        def varint() -> int:
            nonlocal at
            number, shift = 0, 0
            while payload[at] & 0x80:
                number, shift, at = number | (payload[at] & 0x7F) << shift, shift + 7, at + 1
            number, at = number | payload[at] << shift, at + 1
            return number

        _replica, _sequence, _gap = varint(), varint(), varint()
        at += 8
        _dependencies = [(varint(), varint()) for _ in range(varint())]
        header = payload[:at]
        if varint() == 0:
            return Entry(header, None)
        tag, at = payload[at], at + 1
        length = varint()
        return Entry(header, (tag, payload[at : at + length]))


@dataclass
class Journals:
    """The entries seen so far. `placements` has the regions of each table that is not placed everywhere."""

    placements: dict[str, tuple[str, ...]]
    headers: dict[Dot, bytes] = field(default_factory=dict)
    # The fingerprint and the first op's key of each entry that was seen with all its ops.
    whole: dict[Dot, tuple[int, bytes]] = field(default_factory=dict)
    # The entries without ops, each with a region that has it so.
    emptied: dict[Dot, str] = field(default_factory=dict)

    def add(self, region: str, record: Record) -> Iterator[Finding]:
        entry, dot = Entry.of(record.payload), record.dot
        is_same = self.headers.setdefault(dot, entry.header) == entry.header
        if entry.first_op is None:
            self.emptied[dot] = region
        elif entry.first_op[0] != WITHHELD:
            is_same &= self.whole.setdefault(dot, (record.fingerprint, entry.first_op[1]))[0] == record.fingerprint
        elif region in self.placements.get(entry.first_op[1].decode(), (region,)):
            yield Finding("lost", f"{region} stores the table of the write {dot}, but its journal has only a placeholder")
        if not is_same:
            yield Finding("doubled", f"the write {dot} is another one in the journal of {region}")

    def unexplained(self, ranges: Ranges) -> list[Finding]:
        """The emptied entries that no failover of their own table has discarded."""

        def is_discarded(dot: Dot) -> bool:
            table = self.whole.get(dot, (0, b""))[1].partition(b":")[0].decode(errors="replace")
            return any(dot[0] == replica and after < dot[1] <= upto for replica, after, upto in ranges.get(table, []))

        return [
            Finding("lost", f"the write {dot} has no ops in the journal of {region}, and no failover has discarded it")
            for dot, region in self.emptied.items()
            if not is_discarded(dot)
        ]


def discarded_ranges(cluster: Cluster, node: Node) -> Ranges:
    """The catalogue's discarded writes. Only an archive shows them, so the node is restarted with one, and then stopped."""
    archive = node.home / "archive"
    shutil.rmtree(archive, ignore_errors=True)
    archive.mkdir()
    node.stop()
    node.usual["archive"] = {"url": str(archive), "location": node.name}
    cluster.start(node, Sizes())
    del node.usual["archive"]
    wait_until(lambda: table_objects(archive), f"{node.name} archives its tables")
    node.stop()
    # docs/formats/archive.md
    content = decompress(table_objects(archive)[-1].read_bytes()[12:-32])
    return json.loads(content[4 : 4 + int.from_bytes(content[:4], "little")])["discards"]["ranges"]


def table_objects(archive: Path) -> list[Path]:
    return sorted(path for path in archive.glob("*/*/*/tables/*") if path.name.isdigit())


def decompress(data: bytes) -> bytes:
    zstd, out = ctypes.CDLL(ctypes.util.find_library("zstd")), ctypes.create_string_buffer(1 << 20)
    zstd.ZSTD_decompress.restype = ctypes.c_ssize_t
    length = zstd.ZSTD_decompress(out, ctypes.c_size_t(len(out)), data, ctypes.c_size_t(len(data)))
    assert length >= 0, f"zstd error {length}"
    return out.raw[:length]
