"""Commands that wait for an element."""

import threading
import time
from pathlib import Path

from checks import Checks
from connections import HOMED, Waiter, client
from polling import comes
from three_regions import EAST, HOME, WEST, ThreeRegions

CROWD = 200
# Longer than a command waits at the home before it is passed on again.
AWHILE_S = 1.5


def first_come_first_served(checks: Checks, world: ThreeRegions) -> None:
    waiters = [Waiter(world, WEST, "BLPOP none line 0") for _ in range(CROWD)]
    threads = len(list(Path(f"/proc/{client(world, WEST).info()['process_id']}/task").iterdir()))
    checks.hold(threads < CROWD, f"{CROWD} clients wait at a node of {threads} threads")
    client(world, EAST).rpush("line", *range(CROWD))
    in_turn = sum(waiter.reply() == str(number) for number, waiter in enumerate(waiters))
    checks.hold(in_turn == CROWD, f"another region's push serves {in_turn} of them in the order in which they came")


def waits_can_be_ended(checks: Checks, world: ThreeRegions) -> None:
    for database in (0, HOMED):
        waiter = Waiter(world, WEST, "BZPOPMIN never 0", database)
        found, reply = client(world, WEST).client_unblock(waiter.id, error=True), waiter.reply()
        checks.hold(found and reply.startswith("-UNBLOCKED"), f"CLIENT UNBLOCK in database {database}: {reply}")


def a_wrong_type_holds_up_nobody(checks: Checks, world: ThreeRegions) -> None:
    west = client(world, WEST)
    west.set("text", "x")
    waiters = [Waiter(world, WEST, f"BRPOPLPUSH source {to} 0") for to in ("text", "list")]
    west.rpush("source", "job")
    wrong, right = (waiter.reply() for waiter in waiters)
    checks.hold(wrong.startswith("-WRONGTYPE") and right == "job", f"a move to a string is refused, and the next client gets the {right}")
    west.xgroup_create("feed", "g", mkstream=True)
    consumer = Waiter(world, WEST, "XREADGROUP GROUP g me BLOCK 0 STREAMS feed >")
    west.set("feed", "x")
    checks.hold(consumer.reply().startswith("-WRONGTYPE"), "a consumer hears that its stream was replaced")


def hanging_up_loses_no_job(checks: Checks, world: ThreeRegions) -> None:
    """The client's command still waits at the home when the job comes."""
    home = client(world, HOME, HOMED)
    for region, way in [(HOME, "closed"), (WEST, "closed"), (WEST, "reset"), (WEST, "killed")]:
        key = f"{region}-{way}"
        waiter = Waiter(world, region, f"BRPOP {key} 0", HOMED)
        if way == "killed":
            client(world, region).client_kill_filter(_id=waiter.id)
        else:
            waiter.hang_up(resets=way == "reset")
        comes(lambda region=region: client(world, region).info()["blocked_clients"] == 0)
        home.lpush(key, "job")
        time.sleep(0.3)
        is_kept = comes(lambda key=key: home.lrange(key, 0, -1) == ["job"])
        checks.hold(is_kept, f"a job stays in its queue after a waiting connection in {region} was {way}")


def a_pipeline_waits_too(checks: Checks, world: ThreeRegions) -> None:
    threading.Timer(AWHILE_S, lambda: client(world, HOME).rpush("db1:later", "job")).start()
    replies = client(world, WEST).pipeline(transaction=False).set("db1:a", 1).blpop("db1:later", 0).execute()
    checks.hold(replies == [True, ("db1:later", "job")], f"BLPOP behind a write in a pipeline from afar waits for its job: {replies}")


PARTS = [first_come_first_served, waits_can_be_ended, a_wrong_type_holds_up_nobody, hanging_up_loses_no_job, a_pipeline_waits_too]
