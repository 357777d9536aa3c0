"""One region's writer. Each batch is one MULTI/EXEC that also adds the batch's number to a set.

A batch must be applied exactly once. After a broken connection, the set tells the writer whether to repeat it."""

import math
import threading

import redis
from harness import Cluster, wait_until
from writes import Command


class Writer(threading.Thread):
    """Writes its batches in order, as far as `allow` lets it."""

    def __init__(self, cluster: Cluster, region: str, batches: list[list[Command]]) -> None:
        super().__init__(daemon=True)
        self.client, self.batches, self.marks_key = cluster.redis(region), batches, f"batches:{region}"
        self.permits = threading.Semaphore(0)
        self.allowed = self.done = self.broken_connections = 0
        self.error: Exception | None = None

    def allow(self, share: float) -> None:
        more = self.count(share) - self.allowed
        assert more > 0, f"the sample is too small: {self.marks_key} has only {len(self.batches)} batches"
        self.allowed += more
        self.permits.release(more)

    def wait_done(self, share: float) -> None:
        wait_until(lambda: self.error or self.done >= self.count(share), f"{share:.0%} of {self.marks_key}", timeout_s=600)
        if self.error:
            raise self.error

    def count(self, share: float) -> int:
        return math.ceil(share * len(self.batches))

    def run(self) -> None:
        try:
            for number in range(len(self.batches)):
                self.permits.acquire()
                self.write_once(number)
                self.done += 1
        except Exception as error:  # noqa: BLE001 - `wait_done` raises it
            self.error = error

    def write_once(self, number: int) -> None:
        while True:
            transaction = self.client.pipeline(transaction=True).sadd(self.marks_key, number)
            for command in self.batches[number]:
                transaction.execute_command(*command)
            try:
                transaction.execute()
                return
            except (redis.ConnectionError, redis.TimeoutError):
                self.broken_connections += 1
            (is_applied,) = wait_until(
                lambda: [self.client.sismember(self.marks_key, str(number))], "the region returns", timeout_s=600
            )
            if is_applied:
                return
