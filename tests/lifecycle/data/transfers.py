"""Transfers between accounts in two tables with homes. The balances must follow from the set of committed transfers."""

import random
from dataclasses import dataclass, field
from typing import Any

import tables
from context import Run
from model import TAGS, Command, Members, Table
from server import Server

from .kind import Kind

TABLES = ("checking", "savings")
ACCOUNTS = (("checking", "ann"), ("checking", "bob"), ("savings", "ann"), ("savings", "bob"))
OPENING_BALANCE = 100
# The ledger whose keys are in several slots, and so in several shards.
SPREAD = "checking:spread"
# `SET` instead of `INCRBY`: two histories that both spend the same money must not merge into the right total.
TRANSFER = f"""
local from, to, amount = KEYS[ARGV[2] + 2], KEYS[ARGV[3] + 2], tonumber(ARGV[4])
local left = (redis.call('GET', from) or {OPENING_BALANCE}) - amount
if left < 0 then return 0 end
redis.call('SET', from, left)
redis.call('SET', to, (redis.call('GET', to) or {OPENING_BALANCE}) + amount)
return redis.call('SADD', KEYS[1], ARGV[1])
"""
READ = "return {redis.call('SMEMBERS', KEYS[1]), redis.call('MGET', unpack(KEYS, 2))}"


@dataclass
class Ledger(Members):
    """Each member is `id source target amount`."""

    # The set of transfers, and the accounts.
    keys: list[str] = field(default_factory=list)

    def problem(self, reply: Any) -> str | None:
        transfers, balances = reply
        expected = [OPENING_BALANCE] * len(ACCOUNTS)
        for source, target, amount in (map(int, transfer.split()[1:]) for transfer in transfers):
            expected[source] -= amount
            expected[target] += amount
        if [int(balance or OPENING_BALANCE) for balance in balances] != expected:
            return f"the balances are {balances}, but the committed transfers give {expected}"
        return super().problem(transfers)


class Transfers(Kind):
    def create(self, run: Run) -> None:
        """Consensus tables with their own homes, if there are enough regions. Otherwise both tables share a home."""
        is_consensus, home = len(run.cluster.regions) >= 3, run.random.choice(run.cluster.regions)
        dials = ("--preset", "external") if is_consensus else ("--ack", "majority", "--failover", "manual")
        for name in TABLES:
            home = run.random.choice(run.cluster.regions) if is_consensus else home
            others = () if is_consensus else tuple(other for other in TABLES if other != name)
            tables.create(run, name, Table(home=home, moves_with=others, is_consensus=is_consensus), *dials)
        for tag in TAGS:
            add_ledger(run, [f"checking:{tag}:transfers", *(f"{table}:{tag}:{owner}" for table, owner in ACCOUNTS)])

    def write(self, run: Run) -> None:
        if run.model.tables["checking"].is_consensus and len(ledgers(run)) == len(TAGS):
            number = next(run.numbers)
            accounts = [f"{table}:{TAGS[at % 2]}:{owner}{number}" for at, (table, owner) in enumerate(ACCOUNTS)]
            add_ledger(run, [f"{SPREAD}{number}", *accounts])
        for ledger in ledgers(run):
            if nodes := run.nodes_for(ledger.keys[0]):
                transfer(run, run.random, ledger, run.random.choice(nodes), is_retried=True)

    def background_request(self, run: Run, dice: random.Random) -> None:
        if nodes := run.cluster.serving:
            transfer(run, dice, dice.choice(ledgers(run)), dice.choice(nodes), is_retried=False)


def add_ledger(run: Run, keys: list[str]) -> None:
    run.model.records[keys[0]] = Ledger(("EVAL_RO", READ, len(keys), *keys), keys=keys)


def ledgers(run: Run) -> list[Ledger]:
    # The copy is atomic, and a step may add records meanwhile.
    return [record for record in run.model.records.copy().values() if isinstance(record, Ledger)]


def forget_spread_ledger(run: Run) -> None:
    """The restore of one shard undoes only its part of each transfer. The next round begins another ledger."""
    run.model.records = {key: record for key, record in run.model.records.items() if not key.startswith(SPREAD)}


def transfer(run: Run, dice: random.Random, ledger: Ledger, node: Server, is_retried: bool) -> None:
    request_id = f"{dice.getrandbits(40):x}"
    source, target, amount = (*dice.sample(range(len(ACCOUNTS)), 2), dice.randint(1, OPENING_BALANCE))
    member = f"{request_id} {source} {target} {amount}"
    command: Command = ("EVAL", TRANSFER, len(ledger.keys), *ledger.keys, member, source, target, amount)
    ledger.attempted.add(member)
    reply = run.execute(node, command, request_id) if is_retried else run.send(node, [command])[0]
    if reply == 1:
        ledger.acknowledged.add(member)
        if is_retried:
            ledger.last_write = (request_id, command)
