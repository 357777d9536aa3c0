"""Lists, streams, databases and messages with clients in two regions."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, wait_converged, wait_until
from harness.waiting import TIMEOUT_S

WEST, HOME = TWO = ["us-east", "eu-west"]
# The database whose table has a home.
HOMED = 1
COUNT = 200


@pytest.mark.short
def test_jobs_that_are_popped_twice_are_counted(cluster: Cluster) -> None:
    def work(worker: redis.Redis) -> int:
        return sum(len(jobs) for jobs in iter(lambda: worker.lpop("backlog", 5), None))

    for database, twice in [(HOMED, 0), (0, COUNT)]:
        cluster.redis(HOME, db=database).rpush("backlog", *range(COUNT))
        wait_converged(cluster)
        if database != HOMED:
            # Neither region learns of the other's pops, however slowly the workers run.
            cluster.fault("cut", WEST)
        with ThreadPoolExecutor() as pool:
            popped = sum(pool.map(work, [cluster.redis(region, db=database) for region in TWO]))
        cluster.fault("heal")
        cluster.wait_connected()
        wait_converged(cluster)
        assert popped == COUNT + twice
        assert [cluster.redis(region).info()["elements_popped_twice"] for region in cluster.regions] == [twice] * 3
    wait_until(lambda: "popped-twice:default" in cluster.run("alarms", "--json").stdout, "an alarm names the table")


@pytest.mark.parametrize(("database", "deliveries"), [(0, len(TWO)), (HOMED, 1)])
def test_consumers_miss_no_entry_of_a_stream(cluster: Cluster, database: int, deliveries: int) -> None:
    def add(writer: redis.Redis) -> list[str]:
        return [id_ for _ in range(COUNT // 20) for id_ in add_ten(writer)]

    def consume(consumer: redis.Redis) -> list[str]:
        pages = iter(lambda: consumer.xreadgroup("g", "me", {"log": ">"}, count=7), [])
        return [id_ for page in pages for id_, _ in page[0][1]]

    clients = [cluster.redis(region, db=database) for region in TWO]
    clients[0].xgroup_create("log", "g", mkstream=True)
    with ThreadPoolExecutor() as pool:
        added = {id_ for ids in pool.map(add, clients) for id_ in ids}
        wait_converged(cluster)
        delivered = sorted(id_ for ids in pool.map(consume, clients) for id_ in ids)
    assert len(added) == COUNT
    assert delivered == sorted([*added] * deliveries)


def add_ten(writer: redis.Redis) -> list[str]:
    pipeline = writer.pipeline(transaction=False)
    for number in range(10):
        pipeline.xadd("log", {"n": number})
    # Lets the other region's entries arrive in between.
    time.sleep(0.02)
    return pipeline.execute()


def test_commands_stay_in_their_database(cluster: Cluster) -> None:
    zero, one = cluster.redis(WEST), cluster.redis(WEST, db=HOMED)
    assert zero.set("kept", 1) and one.set("flushed", 1)
    one.flushdb()
    assert one.dbsize() == 0 < zero.dbsize()
    assert zero.flushdb() and not zero.keys()
    pipeline = one.pipeline(transaction=False).rpush("q", "a", "b").copy("q", "r").lmpop(1, "r", direction="LEFT")
    assert pipeline.eval("return redis.call('LLEN', 'q')", 0).execute() == [2, True, ["r", ["a"]], 2]


def test_messages_that_a_partition_drops_are_counted(cluster: Cluster) -> None:
    """The partition lasts until the link is given up, so that the messages on it are lost as well."""
    publisher, other = (cluster.redis(region) for region in TWO)
    published, heard = 0, []

    def dropped() -> int:
        return sum(each.info()["messages_dropped"] for each in (publisher, other))

    def publish() -> None:
        nonlocal published
        published += 1
        publisher.publish("news", published)
        heard.extend(int(message["data"]) for message in iter(lambda: subscriber.get_message(timeout=0.1), None))

    with other.pubsub() as subscriber:
        subscriber.subscribe("news")
        subscriber.get_message(timeout=TIMEOUT_S)
        cluster.fault("cut", *TWO)
        wait_until(lambda: publish() or dropped() > 3, "messages are dropped")
        cluster.fault("heal")
        wait_until(lambda: publish() or published in heard, "messages arrive again")
    wait_until(lambda: 0 < dropped() == published - len(heard), f"{published - len(heard)} messages are counted as dropped")
    assert heard == sorted(set(heard))
