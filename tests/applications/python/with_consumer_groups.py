"""Jobs in a stream, shared by the consumers of one group. A failed job stays pending, and its consumer reads it again."""

import os
import time
from contextlib import suppress

from duties import RESULT_S_MAX, URL, Duty, Result, do, fork_workers, queue_all
from part import PlannedError
from redis import Redis, ResponseError

WORKERS = 5


def put(duty: Duty) -> Result:
    client = Redis.from_url(URL, socket_timeout=None)
    client.xadd("jobs", {"number": duty.number, "due": duty.due})

    def result() -> int:
        [(_, [(_, fields)])] = client.xread({f"result:{duty.number}": 0}, block=RESULT_S_MAX * 1000)
        return int(fields[b"number"])

    return result


def run_worker() -> None:
    client, position = Redis.from_url(URL, socket_timeout=None), ">"
    while True:
        [(_, [(entry, fields)])] = client.xreadgroup("workers", str(os.getpid()), {"jobs": position}, count=1, block=0)
        number, due = int(fields[b"number"]), float(fields[b"due"])
        time.sleep(max(0, due - time.time()))
        try:
            do(number, due)
        except PlannedError:
            position = "0"
            continue
        position = ">"
        assert client.pipeline().xack("jobs", "workers", entry).xadd(f"result:{number}", {"number": number}).execute()[0] == 1


if __name__ == "__main__":
    # The other region may have created it.
    with suppress(ResponseError), Redis.from_url(URL) as setup:
        setup.xgroup_create("jobs", "workers", id="0", mkstream=True)
    fork_workers(WORKERS, run_worker)
    queue_all(put)
