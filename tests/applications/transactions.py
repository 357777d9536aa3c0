"""`WATCH`, `MULTI` and `EXEC`, on which workers agree who does a job."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

from checks import Checks
from redis import WatchError
from three_regions import BY_DEFAULT, HOME, WEST, ThreeRegions

CUT_S = 1.5


def watched_keys_were_not_touched(checks: Checks, world: ThreeRegions) -> None:
    """A worker afar watches whether somebody has begun a job. At home somebody begins it and is done before the worker can hear of that."""
    world.declare("watched")
    turns, noticed = 10, 0
    with world.endpoints[WEST].client() as afar, world.endpoints[HOME].client() as near:
        for turn in range(turns):
            with afar.redis.pipeline() as transaction:
                transaction.watch(f"watched:{turn}")
                begun = transaction.exists(f"watched:{turn}")
                # At once, before anybody else can hear of it.
                near.redis.pipeline(transaction=False).set(f"watched:{turn}", "begun").delete(f"watched:{turn}").execute()
                transaction.multi()
                transaction.set("watched:mine", turn)
                try:
                    transaction.execute()
                except WatchError:
                    noticed += not begun
    checks.hold(noticed == turns, f"{noticed} of {turns} transactions from afar are refused, because a watched key was set and deleted meanwhile")


def transactions_wait_for_a_majority(checks: Checks, world: ThreeRegions) -> None:
    """The home region is briefly partitioned: like other writes, its transactions wait until it may execute writes again."""
    world.declare("waits", *BY_DEFAULT, "--ack-timeout-ms", "10000")
    refused: list[str] = []
    done = threading.Event()

    def write(*command: str) -> None:
        with world.endpoints[HOME].client() as client:
            while not done.is_set():
                if command[0] == "EXEC":
                    client.ask("MULTI")
                    client.attempt("INCR", "waits:transactions")
                outcome = client.attempt(*command)
                if not outcome.ok:
                    refused.append(f"{command[0]}: {outcome}")
                time.sleep(0.05)

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, *command) for command in (("INCR", "waits:single"), ("EXEC",))]
        try:
            world.fault("cut", HOME)
            time.sleep(CUT_S)
            world.fault("heal")
        finally:
            done.set()
    for writer in writers:
        writer.result()
    checks.hold(not refused, f"{len(refused)} writes and transactions at {HOME} are refused while it is alone for {CUT_S} s {refused[:1]}")
