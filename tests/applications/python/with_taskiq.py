"""Jobs of taskiq, in a list of Redis, done by the event loop of a receiver."""

import asyncio
from datetime import UTC, datetime, timedelta

from duties import (
    LATER,
    REGION,
    RESULT_S_MAX,
    URL,
    AsyncResult,
    Duty,
    do,
    queue_all_async,
)
from taskiq import SimpleRetryMiddleware, TaskiqScheduler
from taskiq.api import run_receiver_task, run_scheduler_task
from taskiq_redis import (
    ListQueueBroker,
    ListRedisScheduleSource,
    RedisAsyncResultBackend,
)

broker = ListQueueBroker(URL).with_result_backend(RedisAsyncResultBackend(URL)).with_middlewares(SimpleRetryMiddleware())
schedules = ListRedisScheduleSource(URL)


@broker.task(task_name="work", retry_on_error=True, max_retries=3)
async def work(number: int, due: float) -> int:
    do(number, due)
    return number


async def put(duty: Duty) -> AsyncResult:
    if duty.kind == LATER:
        await work.schedule_by_time(schedules, datetime.fromtimestamp(duty.due, UTC), duty.number, duty.due)
        # A scheduled job has no task yet, and so no result to wait for.
        return lambda: asyncio.sleep(0)
    task = await work.kiq(duty.number, duty.due)

    async def result() -> int:
        return (await task.wait_result(timeout=RESULT_S_MAX)).return_value

    return result


async def run() -> None:
    await broker.startup()
    tasks = [run_receiver_task(broker), queue_all_async(put)]
    # taskiq allows one scheduler only: each one would send every job.
    if REGION == 0:
        tasks.append(run_scheduler_task(TaskiqScheduler(broker, [schedules]), interval=timedelta(seconds=1)))
    await asyncio.gather(*tasks)


if __name__ == "__main__":
    asyncio.run(run())
