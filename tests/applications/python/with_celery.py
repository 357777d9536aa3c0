"""Jobs of Celery, with Redis as broker and for results."""

import os

from celery import Celery, Task, exceptions
from duties import (
    LATER,
    LATER_S,
    LOOK_S,
    RESULT_S_MAX,
    URL,
    Duty,
    Result,
    do,
    fork_workers,
    queue_all,
)
from part import note

app = Celery("with_celery", broker=URL, backend=URL)
app.conf.update(broker_connection_retry_on_startup=True, task_acks_late=True, worker_prefetch_multiplier=1, worker_hijack_root_logger=False)
# A worker fetches and acknowledges one job after the other, with a round trip to the home for each step.
WORKERS = 3


@app.task(bind=True, name="work", max_retries=3)
def work(task: Task, number: int, due: float) -> int:
    try:
        do(number, due)
    except Exception as error:
        raise task.retry(exc=error, countdown=0) from error
    return number


def put(duty: Duty) -> Result:
    job = work.apply_async((duty.number, duty.due), countdown=LATER_S if duty.kind == LATER else None)

    def result() -> object:
        for _ in range(RESULT_S_MAX // LOOK_S):
            try:
                return job.get(timeout=LOOK_S)
            except exceptions.TimeoutError:
                note("looked again", duty.number)
                if job.ready():
                    return job.result
        return None

    return result


def run_worker() -> None:
    options = ["--pool", "threads", "--concurrency", "4", "--hostname", f"worker-{os.getpid()}@here"]
    app.worker_main(["worker", *options, "--without-mingle", "--without-gossip", "--loglevel", "warning"])


if __name__ == "__main__":
    fork_workers(WORKERS, run_worker)
    queue_all(put)
