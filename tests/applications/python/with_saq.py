"""Jobs of SAQ, done by the event loop of a worker."""

import asyncio
import time

from duties import (
    LATER,
    LATER_S,
    LOOK_S,
    RESULT_S_MAX,
    URL,
    AsyncResult,
    Duty,
    do,
    queue_all_async,
)
from part import note
from saq import Queue, Worker


async def work(_context: object, *, number: int, due: float) -> int:
    do(number, due)
    return number


async def run() -> None:
    queue = Queue.from_url(URL)

    async def put(duty: Duty) -> AsyncResult:
        scheduled = int(time.time() + LATER_S) if duty.kind == LATER else 0
        job = await queue.enqueue("work", number=duty.number, due=duty.due, scheduled=scheduled, retries=3)

        async def result() -> object:
            ends = time.time() + RESULT_S_MAX
            while not job.completed and time.time() < ends:
                try:
                    await job.refresh(until_complete=LOOK_S)
                except TimeoutError:
                    note("looked again", duty.number)
            return job.result

        return result

    # SAQ restarts a job that a worker took and did not finish; by default it looks for such jobs each minute.
    worker = Worker(queue, functions=[work], concurrency=10, timers={"schedule": 1, "worker_info": 10, "sweep": 15, "abort": 1})
    await asyncio.gather(worker.start(), queue_all_async(put))


if __name__ == "__main__":
    asyncio.run(run())
