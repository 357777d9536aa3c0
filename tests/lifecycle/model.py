"""What the cluster must contain. The workload and the steps update the model, and the checks read it."""

import copy
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Command = tuple[object, ...]

# This region is never removed and stores every table, so one backup always has all records.
ANCHOR = "eu-west"
REGIONS = (ANCHOR, "eu-central", "us-east", "ap-south")
REMOTE_REGION = "mars"
# One hash tag in each half of the slots, so that both shards of a split have every kind of data.
TAGS = ("{bar}", "{foo}")
# The main tables of the SQL databases. `postgres` stays empty, and has the same home.
SQL_TABLES = ("sql@bank", "sql@postgres")
# The value of a SQL row that only the anchor region may store.
SQL_CANARY = "Cnry5d41402abc4b"


@dataclass
class Record:
    """A key, as the reply to a command that reads it."""

    read: Command
    value: Any = None
    canary: str | None = None
    # The last acknowledged write, and its request id.
    last_write: tuple[str, Command] | None = None
    # A write that changes nothing, however often it is executed.
    idempotent_write: Command | None = None

    def problem(self, reply: Any) -> str | None:
        return None if reply == self.value else f"expected {self.value!r}"


@dataclass
class Members(Record):
    """A set that background clients add to. A member whose write got no reply may be present or absent."""

    acknowledged: set[str] = field(default_factory=set)
    attempted: set[str] = field(default_factory=set)

    def problem(self, reply: Any) -> str | None:
        if lost := self.acknowledged - set(reply):
            return f"acknowledged writes are missing: {sorted(lost)}"
        if unexpected := set(reply) - self.attempted:
            return f"these writes should not exist: {sorted(unexpected)}"
        return None


@dataclass
class Table:
    # `None` is `everywhere`.
    placement: frozenset[str] | None = None
    home: str | None = None
    # The tables that must have the same home.
    moves_with: tuple[str, ...] = ()
    is_consensus: bool = False
    # `durability=auto`: the cluster chooses the home, and commits by majority in three regions or more.
    follows: bool = False
    is_dropped: bool = False

    def allows(self, region: str) -> bool:
        return self.placement is None or region in self.placement


@dataclass
class Database:
    table: Table
    ledger: Members
    # Empty if its tables have no localities.
    regions: list[str] = field(default_factory=list)
    # Whether the accounts are in all regions. Otherwise the anchor region is a super region.
    is_spread: bool = False
    # The rows of the table `visitors`, including the erased ones.
    visitors: list[str] = field(default_factory=list)


@dataclass
class Canary:
    """A unique string that stands for one person's data."""

    table: str
    # The regions that have been allowed to store it at any time. Their backups and archives may keep it.
    holders: set[str] = field(default_factory=set)
    # The regions that have been allowed to store it since the last purge. Their nodes' files may keep it.
    unpurged: set[str] = field(default_factory=set)
    is_erased: bool = False


@dataclass
class RestorePoint:
    records: dict[str, Record]
    tables: dict[str, Table]
    users: dict[str, bool]
    services: set[str]
    bank: Database | None
    regions: list[str]
    shards: dict[int, str]
    # A time that the archives cover, or else the backup of each region and shard.
    time_ms: int | None = None
    backups: dict[tuple[str, int], Path] = field(default_factory=dict)
    # The tables in the backups of all regions but the anchor, if those are from before a change of a table.
    earlier_tables: dict[str, Table] = field(default_factory=dict)


@dataclass
class Model:
    """A restore rewinds `records`, `tables` and `bank`, but no restriction, user, service or erasure."""

    records: dict[str, Record] = field(default_factory=dict)
    tables: dict[str, Table] = field(default_factory=lambda: {"default": Table()})
    # The SQL database. There is none before an upgrade is complete.
    bank: Database | None = None
    # Whether the operator has set the dials of a database, which then no longer follows its cluster.
    has_sql_dials: bool = False
    erased_visitors: set[str] = field(default_factory=set)
    canaries: dict[str, Canary] = field(default_factory=dict)
    # Whether each user is enabled. No user may read a canary.
    users: dict[str, bool] = field(default_factory=dict)
    # Each service has a DNS name with one TXT record.
    services: set[str] = field(default_factory=set)
    # The tables of which no value has ever been allowed in a remote region.
    private_tables: set[str] = field(default_factory=set)
    restore_points: list[RestorePoint] = field(default_factory=list)
    # Counts the steps that the manual allows to freeze shares of a bounded counter.
    retirements: int = 0
    # The ids of scripts that preceded a purge of changed placements, which empties their replies.
    purged_requests: set[str] = field(default_factory=set)
    # The tables that have left a region since the last purge, which the nodes therefore purge by themselves.
    narrowed: set[str] = field(default_factory=set)

    def table_of(self, key: str) -> Table:
        table = self.tables.get(key.partition(":")[0])
        return self.tables["default"] if table is None or table.is_dropped else table

    def note_holders(self, regions: Iterable[str]) -> None:
        self.private_tables = {name for name in self.private_tables if self.tables[name].placement is not None}
        for region in regions:
            for canary in self.canaries.values():
                # Until the purge, a new node can get an erased value with the journal of another one.
                if self.tables[canary.table].allows(region) and (canary.unpurged or not canary.is_erased):
                    canary.holders.add(region)
                    canary.unpurged.add(region)

    def purge(self) -> None:
        for canary in self.canaries.values():
            allowed = filter(self.tables[canary.table].allows, canary.unpurged)
            canary.unpurged = set() if canary.is_erased else set(allowed)
        self.narrowed.clear()

    def purge_narrowed(self) -> None:
        for canary in self.canaries.values():
            if canary.table in self.narrowed and not canary.is_erased:
                canary.unpurged = set(filter(self.tables[canary.table].allows, canary.unpurged))
        self.narrowed.clear()

    def empty_script_replies(self) -> None:
        writes = filter(None, (record.last_write for record in self.records.values()))
        self.purged_requests |= {request_id for request_id, command in writes if command[0] == "EVAL"}

    def keys_with(self, canaries: Iterable[str]) -> list[str]:
        return [key for key, record in self.records.items() if record.canary in canaries]

    def erase(self, canaries: list[str]) -> None:
        self.records.update({key: absent(key) for key in self.keys_with(canaries)})
        for canary in canaries:
            self.canaries[canary].is_erased = True

    def add_restore_point(self, **details: Any) -> None:
        state = copy.deepcopy((self.records, self.tables, self.users, self.services, self.bank))
        self.restore_points.append(RestorePoint(*state, **details))

    def rewind(self, point: RestorePoint, is_restored: Callable[[str], bool]) -> None:
        for key in filter(is_restored, self.records):
            self.records[key] = point.records.get(key) or absent(key)
        if is_restored(SQL_TABLES[0]):
            self.bank = point.bank
        self.erase([text for text, canary in self.canaries.items() if canary.is_erased])
        for canary in self.canaries.values():
            canary.unpurged |= set() if canary.is_erased else canary.holders
        self.restore_points.clear()
        self.private_tables.clear()
        self.narrowed.clear()
        self.retirements += 1

    def rewind_tables(self, point: RestorePoint, latest: dict[str, Table]) -> None:
        """A table goes back in time, unless it was narrowed between the restore point and `latest`."""
        for name, table in point.tables.items():
            allowed = latest[name].placement
            is_narrowed = allowed is not None and (table.placement is None or not table.placement <= allowed)
            self.tables[name] = latest[name] if is_narrowed else table

    def remove_region(self, region: str) -> None:
        for table in self.tables.values():
            table.placement = table.placement and table.placement - {region}
        self.retirements += 1

    def reply_problem(self, text: str, region: str, user: str | None) -> str | None:
        """The reason why a reply must not contain a canary."""
        if text == SQL_CANARY:
            return None if region == ANCHOR else f"its SQL table is restricted to {ANCHOR}"
        canary = self.canaries[text]
        if canary.is_erased:
            return "it was erased"
        if not self.tables[canary.table].allows(region):
            return f"the placement of {canary.table} excludes {region}"
        return f"the user {user} may not read it" if user else None


def absent(key: str) -> Record:
    return Record(("EXISTS", key), 0)
