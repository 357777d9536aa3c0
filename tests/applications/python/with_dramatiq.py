"""Jobs of Dramatiq, done by the threads of a worker."""

from functools import partial

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend
from duties import LATER, LATER_S, RESULT_S_MAX, URL, Duty, Result, do, queue_all

broker = RedisBroker(url=URL)
broker.add_middleware(Results(backend=RedisBackend(url=URL)))
dramatiq.set_broker(broker)


@dramatiq.actor(max_retries=3, min_backoff=50, max_backoff=100, store_results=True)
def work(number: int, due: float) -> int:
    do(number, due)
    return number


def put(duty: Duty) -> Result:
    delay = int(LATER_S * 1000) if duty.kind == LATER else None
    message = work.send_with_options(args=(duty.number, duty.due), delay=delay)
    return partial(message.get_result, block=True, timeout=RESULT_S_MAX * 1000)


if __name__ == "__main__":
    worker = dramatiq.Worker(broker, worker_threads=4, worker_timeout=200)
    worker.start()
    queue_all(put)
