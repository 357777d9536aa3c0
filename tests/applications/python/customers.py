"""The requests that every rate limiter is given: a customer asks ten times in each region, in both at the same moment."""

from collections.abc import Callable

from part import PART, note, perform

# The number is odd, so the regions compete for the last request that may pass. No window ends during the test.
ALLOWED = 11
LIMIT = f"{ALLOWED} per day"


def ask_all(passes: Callable[[str, int], bool]) -> None:
    """`passes(customer, region)` makes one request."""

    def ask(number: int, region: int) -> None:
        customer = customer_of(number)
        note("done", number, customer=customer, allowed=ALLOWED, passed=passes(customer, region))

    perform(ask)


def customer_of(number: int) -> str:
    """Two customers take turns, one half-way ahead of the other. So every fault meets a customer below the limit, where a wrong count shows."""
    turn, lane = divmod(number // 2, 2)
    return f"{PART.variant}-{lane}-{(turn + 5 * lane) // 10}"
