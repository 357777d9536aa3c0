"""Lists, streams, databases and messages with clients in two regions."""

import time
from concurrent.futures import ThreadPoolExecutor

import redis
from checks import Checks
from connections import HOMED, client
from polling import TIMEOUT_S, comes
from three_regions import HOME, REGIONS, WEST, ThreeRegions

COUNT = 200
TWO = [WEST, HOME]


def popped_twice_is_counted(checks: Checks, world: ThreeRegions) -> None:
    def work(worker: redis.Redis) -> int:
        return sum(len(jobs) for jobs in iter(lambda: worker.lpop("backlog", 5), None))

    for database in (HOMED, 0):
        client(world, HOME, database).rpush("backlog", *range(COUNT))
        world.settled()
        if database != HOMED:
            # Neither region learns of the other's pops, however slowly the workers run.
            world.fault("cut", WEST)
        with ThreadPoolExecutor() as pool:
            twice = sum(pool.map(work, [client(world, region, database) for region in TWO])) - COUNT
        world.heal()
        world.settled()
        counted = [client(world, region).info()["elements_popped_twice"] for region in REGIONS]
        is_right = counted == [twice] * len(REGIONS) and twice == (0 if database == HOMED else COUNT)
        checks.hold(is_right, f"database {database}: {twice} of {COUNT} jobs are given out twice, and the regions count {counted}")
    checks.hold(comes(lambda: "popped-twice:default" in world.endpoints[WEST].cli("alarms").out), "an alarm names the table")


def streams_miss_nothing(checks: Checks, world: ThreeRegions) -> None:
    def add(writer: redis.Redis) -> list[str]:
        return [id_ for _ in range(COUNT // 20) for id_ in add_ten(writer)]

    def consume(consumer: redis.Redis) -> list[str]:
        pages = iter(lambda: consumer.xreadgroup("g", "me", {"log": ">"}, count=7), [])
        return [id_ for page in pages for id_, _ in page[0][1]]

    for database, times in [(0, len(TWO)), (HOMED, 1)]:
        clients = [client(world, region, database) for region in TWO]
        clients[0].xgroup_create("log", "g", mkstream=True)
        with ThreadPoolExecutor() as pool:
            added = {id_ for ids in pool.map(add, clients) for id_ in ids}
            world.settled()
            given = sorted(id_ for ids in pool.map(consume, clients) for id_ in ids)
        is_right = len(added) == COUNT and given == sorted([*added] * times)
        checks.hold(is_right, f"database {database}: consumers of two regions are given {len(given)} entries for {len(added)} that both have added")


def add_ten(writer: redis.Redis) -> list[str]:
    pipeline = writer.pipeline(transaction=False)
    for number in range(10):
        pipeline.xadd("log", {"n": number})
    # The other region's entries are to come in between.
    time.sleep(0.02)
    return pipeline.execute()


def a_database_is_a_table(checks: Checks, world: ThreeRegions) -> None:
    zero, one = client(world, WEST), client(world, WEST, HOMED)
    one.flushdb()
    checks.hold(one.dbsize() == 0 < zero.dbsize(), "FLUSHDB from afar empties a database with a home, and no other")
    checks.hold(zero.flushdb() and not zero.keys(), "database 0 is emptied beside an empty one with a home")
    pipeline = one.pipeline(transaction=False).rpush("q", "a", "b").copy("q", "r").lmpop(1, "r", direction="LEFT")
    replies = pipeline.eval("return redis.call('LLEN', 'q')", 0).execute()
    checks.hold(replies == [2, True, ["r", ["a"]], 2], f"a pipeline from afar, and a script that names no key, stay in their database: {replies}")


def dropped_messages_are_counted(checks: Checks, world: ThreeRegions) -> None:
    """The cut lasts until the link is given up, so that the messages on it are lost as well."""
    publisher, other = (client(world, region) for region in TWO)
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
        world.fault("cut", *TWO)
        comes(lambda: publish() or dropped() > 3)
        world.fault("heal")
        comes(lambda: publish() or published in heard)
    is_right = comes(lambda: 0 < dropped() == published - len(heard)) and heard == sorted(set(heard))
    checks.hold(is_right, f"of {published} messages around a cut {len(heard)} come, and {dropped()} are counted as dropped")


PARTS = [popped_twice_is_counted, streams_miss_nothing, a_database_is_a_table, dropped_messages_are_counted]
