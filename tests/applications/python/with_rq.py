"""Jobs of RQ, done by workers that need no process for each job."""

import time
from datetime import timedelta

from duties import (
    LATER,
    LATER_S,
    RESULT_S_MAX,
    URL,
    Duty,
    Result,
    do,
    fork_workers,
    queue_all,
)
from redis import Redis
from rq import Queue, Retry, SimpleWorker

# A worker does one job at a time, and asks the home some ten times for it.
WORKERS = 14
AGAIN_S = 0.2


def work(number: int, due: float) -> int:
    do(number, due)
    return number


def put(duty: Duty) -> Result:
    queue = Queue(connection=Redis.from_url(URL))
    if duty.kind == LATER:
        job = queue.enqueue_in(timedelta(seconds=LATER_S), "with_rq.work", duty.number, duty.due)
    else:
        job = queue.enqueue("with_rq.work", duty.number, duty.due, retry=Retry(max=3))

    def result() -> object:
        while (latest := job.latest_result(timeout=RESULT_S_MAX)) and latest.type != latest.Type.SUCCESSFUL:
            time.sleep(AGAIN_S)
        return latest and latest.return_value

    return result


def run_worker() -> None:
    connection = Redis.from_url(URL)
    SimpleWorker([Queue(connection=connection)], connection=connection).work(with_scheduler=True, logging_level="WARNING")


if __name__ == "__main__":
    fork_workers(WORKERS, run_worker)
    queue_all(put)
