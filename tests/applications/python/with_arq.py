"""Jobs of arq, done by the event loop of a worker."""

import asyncio
from functools import partial

from arq import Retry, create_pool
from arq.connections import RedisSettings
from arq.worker import Worker
from duties import (
    LATER,
    LATER_S,
    RESULT_S_MAX,
    URL,
    AsyncResult,
    Duty,
    do,
    queue_all_async,
)
from part import PlannedError

SETTINGS = RedisSettings.from_dsn(URL)


async def work(_context: dict[str, object], number: int, due: float) -> int:
    try:
        do(number, due)
    except PlannedError as error:
        raise Retry(defer=0) from error
    return number


async def run() -> None:
    pool = await create_pool(SETTINGS)

    async def put(duty: Duty) -> AsyncResult:
        job = await pool.enqueue_job("work", duty.number, duty.due, _defer_by=LATER_S if duty.kind == LATER else None)
        return partial(job.result, timeout=RESULT_S_MAX)

    worker = Worker([work], redis_settings=SETTINGS, poll_delay=0.2, handle_signals=False)
    await asyncio.gather(worker.async_run(), queue_all_async(put))


if __name__ == "__main__":
    asyncio.run(run())
