"""One day of the shop: business as usual, the loss of the home region, business without it, its return, and the move back."""

import time
from collections import Counter

from checks import Checks
from customers import STOCK, Customers
from polling import TIMEOUT_S, comes
from three_regions import HOME, WEST, ThreeRegions


class Day:
    """Customers order all the time."""

    def __init__(self, checks: Checks, world: ThreeRegions, customers: Customers) -> None:
        self.hold, self.world, self.customers = checks.hold, world, customers
        self.operator = world.endpoints[WEST]

    def tell(self) -> None:
        self.usual(f"{HOME} is the home")
        self.loss()
        self.usual(f"{HOME} is lost")
        skipped = self.stranded()
        self.world.fault("start", HOME)
        self.replay(skipped)
        self.await_rollback()
        self.move_back()
        self.usual(f"{HOME} is the home again")

    def usual(self, what: str) -> None:
        """Customers of every region get their orders through."""
        begun = time.monotonic()
        time.sleep(STEADY_S)

        def orders() -> dict[str, int]:
            regions = [order.region for order in self.customers.orders(begun)]
            return {name: regions.count(name) for name in self.world.endpoints}

        held = comes(lambda: all(orders().values()))
        self.hold(held, f"{what}: orders of {time.monotonic() - begun:.1f} s by region: {orders()}")

    def loss(self) -> None:
        """The time until the shop sells again, and what was lost beside what `lightcone rpo` had said."""
        told = self.world.endpoints[HOME].cli("rpo", HOME).json["regions"][0]
        by_table = {table["table"]: table["writes"] for table in told["tables"]}
        lost = time.monotonic()
        self.world.fault("kill", HOME)
        comes(lambda: self.customers.orders(lost))
        sold = self.customers.orders(lost)
        rto_s = sold[0].ended - lost if sold else TIMEOUT_S
        self.hold(bool(sold), f"RTO: the first order after the loss of {HOME} took {rto_s:.2f} s")
        self.hold(told["known"], f"RPO: `lightcone rpo` said just before that {told['writes']} writes would be lost: {by_table}")

    def stranded(self) -> list[dict]:
        return self.operator.cli("stranded", "list").json["writes"]

    def replay(self, skipped: list[dict]) -> None:
        """The old primary lists its discarded writes. The list still has those that earlier replays have `skipped`."""
        begun, vector = time.monotonic(), self.operator.region.status()["applied"]

        def has_caught_up() -> bool:
            applied = self.world.endpoints[HOME].region.status()["applied"]
            return all(applied.get(replica, 0) >= seq for replica, seq in vector.items())

        self.hold(comes(has_caught_up), f"{HOME} catches up")
        is_listed = comes(lambda: any(write not in skipped for write in self.stranded()), LISTED_S_MAX)
        tables = [write["table"] for write in self.stranded() if write not in skipped]
        by_table = {table: tables.count(table) for table in sorted(set(tables))}
        took = f"{time.monotonic() - begun:.1f} s after its return" if is_listed else "nothing"
        replayed = self.operator.cli("stranded", "replay")
        self.hold(replayed.code == 0, f"RPO: {HOME} alone had {by_table}, listed {took}; the replay succeeds{replayed.error}")

    def await_rollback(self) -> None:
        """The old primary refuses local reads of the keys that it has rolled back, until it has fetched them."""
        keys = [f"orders:stock:{article}" for article in STOCK]
        is_readable = comes(lambda: self.world.endpoints[HOME].ask("MGET", *keys))
        self.hold(is_readable, f"{HOME} serves reads of the whole stock again")

    def move_back(self) -> None:
        """A planned move costs a pause, and no customer sees an error."""
        for table in "orders", "views":
            before = Counter(self.customers.repeated())
            told = self.operator.cli("home", "move", table, "--to", HOME)
            repeated = Counter(self.customers.repeated()) - before
            reasons = "".join(f"; {count} times: {reason}" for reason, count in repeated.items())
            what = f"{table} moved back in {told.took_ms:.0f} ms; {repeated.total()} requests had to be repeated{reasons}{told.error}"
            self.hold(told.code == 0 and not repeated, what)


STEADY_S = 3
# The old primary may have no discarded writes, so this wait may end without a result.
LISTED_S_MAX = 15
