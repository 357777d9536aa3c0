"""One region's writer, a process of its own. Each batch is one MULTI/EXEC that also adds the batch's number to a set.

Adding to a counter twice is wrong, and so is not adding at all. When the connection breaks, nobody knows whether the
batch was done; the set does. So after a break the writer asks before it repeats."""

import multiprocessing
import time
from dataclasses import dataclass
from multiprocessing.sharedctypes import Synchronized

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from world import Region
from writes import Command


@dataclass
class Progress:
    """What a writer has done so far; the director reads it while the writer runs."""

    batches: Synchronized
    breaks: Synchronized
    found_done: Synchronized
    repeated: Synchronized
    # 1 while its region is unreachable, and after it has ended.
    is_stopped: Synchronized

    @staticmethod
    def nothing() -> "Progress":
        return Progress(*(multiprocessing.Value("q", 0) for _ in range(5)))


@dataclass
class Pace:
    """How fast writers go: spread over some seconds (0: as fast as they are answered), and hardly ahead of the
    busiest one, so that the year passes at about the same speed in every region."""

    seconds: float
    busiest: Progress
    busiest_total: int

    def await_turn(self, start: float, part: float) -> None:
        """Returns when a writer may go on that has done this part of its batches."""
        time.sleep(max(0.0, start + self.seconds * part - time.monotonic()))
        # The others go on, slowly, only while the busiest region is dead. If they overtook a region that is merely
        # slow, they would have no batches left when it is killed.
        gives_up = time.monotonic() + STEP_TIMEOUT_S
        while part > self.busiest.batches.value / self.busiest_total + AHEAD_MAX:
            if self.busiest.is_stopped.value and time.monotonic() > gives_up:
                return
            time.sleep(0.01)


def marks_key(region: str) -> str:
    """The set that remembers which batches of a region were done."""
    return f"batches:{region}"


def connect(region: Region) -> redis.Redis:
    """A client that never repeats a command by itself."""
    return redis.Redis(
        port=region.resp_port, decode_responses=True, socket_timeout=30, retry=Retry(NoBackoff(), 0), retry_on_error=[]
    )


def write_all(region: Region, batches: list[list[Command]], pace: Pace, progress: Progress) -> None:
    """Writes all batches in order."""
    client = connect(region)
    start = time.monotonic()
    try:
        for number, commands in enumerate(batches):
            pace.await_turn(start, number / len(batches))
            write_once(client, region, number, commands, progress)
            progress.batches.value += 1
            progress.is_stopped.value = 0
    finally:
        progress.is_stopped.value = 1


def write_once(client: redis.Redis, region: Region, number: int, commands: list[Command], progress: Progress) -> None:
    """Returns when the batch is known to be done, once."""
    in_doubt = False
    gives_up = time.monotonic() + TIMEOUT_S
    while True:
        try:
            if in_doubt and client.sismember(marks_key(region.name), str(number)):
                progress.found_done.value += 1
                return
            if in_doubt:
                progress.repeated.value += 1
            pipeline = client.pipeline(transaction=True)
            pipeline.sadd(marks_key(region.name), number)
            for command in commands:
                pipeline.execute_command(*command)
            pipeline.execute()
            return
        except (redis.ConnectionError, redis.TimeoutError):
            if not in_doubt:
                progress.breaks.value += 1
            in_doubt = True
            progress.is_stopped.value = 1
            if time.monotonic() > gives_up:
                raise
            time.sleep(0.05)


TIMEOUT_S = 120
AHEAD_MAX = 0.01
STEP_TIMEOUT_S = 0.25
