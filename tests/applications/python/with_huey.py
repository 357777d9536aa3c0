"""Jobs of Huey, done by threads."""

from functools import partial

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
from huey import RedisHuey

queue = RedisHuey("work", url=URL, results=True)


@queue.task(retries=3, retry_delay=0)
def work(number: int, due: float) -> int:
    do(number, due)
    return number


def put(duty: Duty) -> Result:
    result = work.schedule((duty.number, duty.due), delay=LATER_S) if duty.kind == LATER else work(duty.number, duty.due)
    return partial(result.get, blocking=True, timeout=RESULT_S_MAX)


def run_worker() -> None:
    queue.create_consumer(workers=4, worker_type="thread", periodic=False, initial_delay=0.05, max_delay=0.5, scheduler_interval=1).run()


if __name__ == "__main__":
    fork_workers(1, run_worker)
    queue_all(put)
