"""Placement: a region outside the list never gets a table's bytes, counts for nothing, and sends its clients elsewhere.

Narrowing a table while it is written to removes what the other regions had of it, and loses nothing in those that stay."""

import secrets
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from clients import Client, Endpoints, Outcome
from policy_change import Flow
from polling import comes
from scene import Scenario, Scene, example, is_invalid
from settling import settled


class Placed(Scenario):
    """Two regions that hold the tables, and one that must not."""

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        # Nobody else writes these, so wherever they are found, a record was.
        self.value_mark, self.key_mark = f"secret{secrets.token_hex(12)}", f"name{secrets.token_hex(12)}"
        self.holders = [scene.region(name) for name in HOLDERS]
        self.outside = scene.region(OUTSIDE)

    def sent_elsewhere(self, outcome: Outcome) -> bool:
        """Refused with the names of the regions that hold the table."""
        return outcome.refused_as("ELSEWHERE") and all(name in outcome.error for name in HOLDERS)

    def both(self, work: Callable[[Endpoints], Outcome]) -> dict[str, Outcome]:
        """In both regions that hold the tables, at the same time: each may wait until its time is over."""
        with ThreadPoolExecutor(len(self.holders)) as pool:
            return dict(zip(HOLDERS, pool.map(work, self.holders), strict=True))

    def same_in_both(self, key: str, wanted: str) -> None:
        found: dict[str, str] = {}

        def equal() -> bool:
            found.update({endpoints.name: endpoints.ask("GET", key) for endpoints in self.holders})
            return all(value == wanted for value in found.values())

        self.hold(comes(equal), f"GET {key} answers {found}")


class Residency(Placed):
    name = "residency"

    def declare(self) -> None:
        self.scene.declare("docs", "--placement", ",".join(HOLDERS), "--merge", "lww")
        self.scene.declare("pairs", "--preset", "leaderless", "--placement", ",".join(HOLDERS))

    def before(self) -> None:
        self.is_told()
        self.is_written()
        self.refuses(self.outside)
        self.shows_nothing(self.outside)
        self.transaction()
        self.session_moves_on()
        with self.holders[0].client() as client:
            self.counts_two(client)

    def is_told(self) -> None:
        """Two regions count, and the third is named."""
        for endpoints in self.scene.regions:
            told = endpoints.table("pairs")["explanation"]
            counted = (told["regions"], told["write_acks"], told["read_answers"], told["overlap"])
            floors = sorted(floor["region"] for floor in told["floors"])
            held = counted == (2, 2, 2, True) and floors == sorted(HOLDERS) and told["not_held_in"] == [OUTSIDE]
            self.hold(held, f"table show in {endpoints.name}: N, W, R, overlap {counted}, not held in {told['not_held_in']}")

    def is_written(self) -> None:
        """Every kind of record, in one region over RESP and in the other over HTTP."""
        here, there = self.holders
        here.ask("SET", f"docs:{self.key_mark}", self.value_mark)
        here.ask("HSET", "docs:hash", "field", self.value_mark)
        here.ask("SADD", "docs:set", self.value_mark)
        here.ask("ZADD", "docs:scores", 1, self.value_mark)
        wrote = there.record("PUT", "docs", "http", {"value": self.value_mark})
        self.hold(wrote.status == 200, f"PUT in {there.name}: {wrote.status}")
        for key in (f"docs:{self.key_mark}", "docs:http"):
            self.same_in_both(key, self.value_mark)

    def refuses(self, endpoints: Endpoints) -> None:
        """RESP and HTTP, reads and writes, one key and several."""
        key = f"docs:{self.key_mark}"
        told = {" ".join(map(str, words)): endpoints.attempt(*words) for words in commands(key)}
        wrong = [f"{words}: {outcome}" for words, outcome in told.items() if not self.sent_elsewhere(outcome)]
        shown = next(iter(told.values()))
        self.hold(not wrong, f"{len(told)} commands in {endpoints.name} are sent elsewhere: {shown}{example(wrong)}")
        answers = [endpoints.record("GET", "docs", self.key_mark), endpoints.record("PUT", "docs", "http", {"value": "x"})]
        held = all(answer.body["code"] == "elsewhere" and HOLDERS[0] in answer.body["detail"] for answer in answers)
        self.hold(held, f"HTTP in {endpoints.name}: {answers[0]}")

    def shows_nothing(self, endpoints: Endpoints) -> None:
        """A list of its keys is refused too, and a list of all keys has none of them."""
        there = self.holders[0].ask("KEYS", "docs:*")
        here = [key for key in endpoints.ask("KEYS", "*") if key.startswith("docs:")]
        asked = endpoints.attempt("KEYS", "docs:*")
        listed = endpoints.http("GET", "/v1/tables/docs/records")
        held = len(there) >= 5 and not here and self.sent_elsewhere(asked) and listed.body["code"] == "elsewhere"
        self.hold(held, f"{HOLDERS[0]} lists {len(there)} keys of docs, {endpoints.name} {len(here)}: {asked}; over HTTP: {listed.status}")

    def transaction(self) -> None:
        """Of one write over two tables the region outside gets its part."""
        self.holders[0].ask("MSET", "geode:part", "open", "docs:part", self.value_mark)
        self.same_in_both("docs:part", self.value_mark)
        self.hold(*self.scene.same_everywhere("GET", "geode:part", wanted="open"))

    def session_moves_on(self) -> None:
        """A session that wrote where the table is reads other tables where it is not."""
        with self.holders[1].client() as writer, self.outside.client() as reader:
            writer.ask("SET", "docs:session", self.value_mark)
            writer.ask("SET", "geode:session", "1")
            reader.ask("SESSION", "RESUME", writer.token())
            saw, refused = reader.attempt("GET", "geode:session"), reader.attempt("GET", "docs:session")
        self.hold(saw.reply == "1" and self.sent_elsewhere(refused), f"{OUTSIDE} resumes the session: {saw}, then {refused}")

    def counts_two(self, client: Client) -> None:
        """No request can ask for a region more than the table has."""
        for words in (("WITH", "READ", "quorum(3)", "GET", "docs:http"), ("WITH", "ACK", "regions(3)", "SET", "docs:http", "3")):
            outcome = client.attempt(*words)
            self.hold(is_invalid(outcome) and "2" in outcome.error, f"{' '.join(words)}: {outcome}")

    def quorums(self, hear_each_other: bool, when: str) -> None:
        """Both go on, or neither does, whoever else they reach: the third region's word counts for nothing."""
        wrote = self.both(lambda endpoints: endpoints.attempt("SET", f"pairs:{endpoints.name}", self.value_mark))
        read = self.both(lambda endpoints: endpoints.attempt("GET", f"pairs:{endpoints.name}"))
        for name in HOLDERS:
            if hear_each_other:
                held = wrote[name].ok and read[name].reply == self.value_mark
            else:
                held = wrote[name].refused_as("NOACK") and read[name].refused_as("NOQUORUM") and OUTSIDE not in read[name].error
            self.hold(held, f"pairs in {name} {when}: {wrote[name]}, reads {read[name]}")
        self.local(self.holders)

    def local(self, among: list[Endpoints]) -> None:
        """The table without acks goes on in any case, and the region outside refuses it in any case."""
        for endpoints in among:
            key = f"docs:{endpoints.name}"
            wrote, read = endpoints.attempt("SET", key, self.value_mark), endpoints.attempt("GET", key)
            self.hold(wrote.ok and read.reply == self.value_mark, f"docs in {endpoints.name}: {wrote}, reads {read}")

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.quorums(alone is self.outside, f"while {alone.name} is cut off")
        self.both(lambda endpoints: endpoints.attempt("SET", "docs:clash", f"{self.value_mark}-{endpoints.name}"))
        refused = self.outside.attempt("GET", "docs:clash")
        self.hold(self.sent_elsewhere(refused), f"{OUTSIDE}: {refused}")

    def after_heal(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.quorums(True, "after the heal")
        for endpoints in self.holders:
            self.same_in_both(f"docs:{endpoints.name}", self.value_mark)

    def during_split(self, one: Endpoints, other: Endpoints, between: Endpoints) -> None:
        """If the two that hold it are apart, the third has nothing to pass on."""
        apart = between is self.outside
        self.quorums(not apart, f"while {one.name} and {other.name} are apart")
        self.holders[0].ask("SET", "docs:split", self.value_mark)
        if apart:
            time.sleep(1)
            saw = self.holders[1].attempt("GET", "docs:split")
            self.hold(saw.ok and saw.reply is None, f"nothing came by way of {OUTSIDE}: {HOLDERS[1]} reads {saw}")

    def before_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.same_in_both("docs:split", self.value_mark)

    def during_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        alive = [endpoints for endpoints in self.holders if endpoints is not dead]
        if dead is self.outside:
            self.quorums(True, f"while {dead.name} is dead")
            return
        wrote = alive[0].attempt("SET", "pairs:killed", self.value_mark)
        self.hold(wrote.refused_as("NOACK"), f"pairs in {alive[0].name} while {dead.name} is dead: {wrote}")
        self.local(alive)

    def during_lonely_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """It knows what it may have before it hears anybody."""
        if dead is self.outside:
            self.refuses(dead)
        else:
            self.local([dead])

    def after_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.quorums(True, f"after {dead.name} is back")

    def afterwards(self) -> None:
        for endpoints in self.holders:
            self.same_in_both(f"docs:{endpoints.name}", self.value_mark)
        self.refuses(self.outside)
        self.shows_nothing(self.outside)
        self.is_in_ledgers()
        equal, told = settled(self.scene.world.regions)
        self.hold(equal, f"every region has heard of every write: {told[:160]}")
        alarms = {endpoints.name: endpoints.region.status()["counters"]["alarms"] for endpoints in self.scene.regions}
        self.hold(not any(alarms.values()), f"no region has other rows than another that should have the same: {alarms}")
        self.is_on_no_disk()

    def is_in_ledgers(self) -> None:
        lost = {endpoints.name: len(self.scene.conflicts(endpoints, "docs")) for endpoints in self.scene.regions}
        held = all(lost[name] > 0 for name in HOLDERS) and lost[OUTSIDE] == 0
        self.hold(held, f"conflicts of docs that each region lists: {lost}")

    def is_on_no_disk(self) -> None:
        """Journals are not compressed. Files of the store are, but what is there once stands in full."""
        marks = [self.value_mark.encode(), self.key_mark.encode()]
        for endpoints in self.scene.regions:
            looked, found = self.searched(endpoints, marks)
            held = looked > 0 and (found == [0, 0] if endpoints is self.outside else min(found) > 0)
            self.hold(held, f"of {looked} files of {endpoints.name}, {found[0]} have a value's mark and {found[1]} a key's")

    def searched(self, endpoints: Endpoints, marks: list[bytes]) -> tuple[int, list[int]]:
        """How many files a region has, and how many of them have each mark."""
        looked, found = 0, [0] * len(marks)
        for path in (self.scene.world.data / endpoints.name).rglob("*"):
            try:
                content = path.read_bytes() if path.is_file() else b""
            except FileNotFoundError:
                # The store replaces its files meanwhile.
                continue
            looked += path.is_file()
            for place, mark in enumerate(marks):
                found[place] += mark in content
        return looked, found


class Leaving(Flow):
    """A flow into a table that goes away under it."""

    def __init__(self, endpoints: Endpoints, table: str) -> None:
        super().__init__(endpoints, table)
        self.late = 0

    def once(self) -> None:
        refused, before = bool(self.errors), len(self.acknowledged)
        super().once()
        self.late += refused and len(self.acknowledged) > before


class Narrowing(Placed):
    name = "narrowing"

    def declare(self) -> None:
        self.scene.declare("moving", "--merge", "lww")

    def before(self) -> None:
        seeds = {f"moving:seed:{number}": self.value_mark for number in range(SEEDS)}
        with self.outside.client() as client:
            for key, value in seeds.items():
                client.ask("SET", key, value)
        self.hold(*self.scene.same_everywhere("GET", f"moving:seed:{SEEDS - 1}", wanted=self.value_mark))

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        alone.ask("SET", "moving:clash", "here")
        others[0].ask("SET", "moving:clash", "there")

    def during_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """No region could give the only one that holds a table records any more, and the dead one may need them."""
        told = others[0].cli("table", "alter", "moving", "--placement", others[0].name)
        refused = told.code != 0 and f"region {dead.name} is unreachable" in told.error
        stands = others[1].table("moving")["version"]
        held = refused and stands == 1
        self.hold(held, f"narrowing to {others[0].name} while {dead.name} is dead is refused, version {stands} stands: {told}")

    def afterwards(self) -> None:
        lists = comes(lambda: self.ledgers() == {endpoints.name: 1 for endpoints in self.scene.regions})
        self.hold(lists, f"conflicts of moving that each region lists: {self.ledgers()}")
        staying, leaving = [Flow(endpoints, "moving") for endpoints in self.holders], Leaving(self.outside, "moving")
        for flow in (*staying, leaving):
            flow.start()
        comes(lambda: all(len(flow.acknowledged) >= PHASE_WRITES for flow in (*staying, leaving)))
        self.is_foreseen()
        told = self.holders[1].cli("table", "alter", "moving", "--placement", ",".join(HOLDERS))
        removes = told.json.get("removes_copies_in") if told.code == 0 else told
        self.hold(removes == [OUTSIDE], f"{HOLDERS[1]} narrows the table under load, copies go in {removes}")
        comes(lambda: len(leaving.errors) >= PHASE_WRITES)
        for flow in (*staying, leaving):
            flow.end()
        self.flowed(staying, leaving)
        self.arrived([*staying, leaving])
        self.is_removed()
        self.is_widened()

    def ledgers(self) -> dict[str, int]:
        return {endpoints.name: len(self.scene.conflicts(endpoints, "moving")) for endpoints in self.scene.regions}

    def is_foreseen(self) -> None:
        dry = self.holders[0].cli("table", "alter", "moving", "--placement", ",".join(HOLDERS), "--dry-run")
        told = dry.json if dry.code == 0 else {}
        foreseen = (told.get("version"), told.get("not_held_in"), told.get("would_remove_copies_in"))
        stands = self.outside.table("moving")["version"]
        held = foreseen == (2, [OUTSIDE], [OUTSIDE]) and stands == 1
        self.hold(held, f"the dry run: version, not held in, copies removed in {foreseen}; version {stands} stands")

    def flowed(self, staying: list[Flow], leaving: Leaving) -> None:
        """Who stays notices nothing; who leaves is refused from one moment on."""
        for flow in staying:
            told = f"{flow.endpoints.name}: {len(flow.acknowledged)} of {flow.last} writes acknowledged"
            self.hold(not flow.errors and flow.acknowledged, f"{told}{example(flow.errors)}")
        other = [error for error in leaving.errors if not error.startswith("ELSEWHERE")]
        told = f"{OUTSIDE}: {len(leaving.acknowledged)} writes acknowledged, then {len(leaving.errors)} sent elsewhere"
        held = leaving.acknowledged and leaving.errors and not other and not leaving.late
        self.hold(held, f"{told}, {leaving.late} acknowledged after the first of those{example(other)}")

    def arrived(self, flows: list[Flow]) -> None:
        """What was acknowledged anywhere, before or after, is where the table is now."""
        wanted = {key: value for flow in flows for key, value in flow.acknowledged.items()}
        wanted |= {f"moving:seed:{number}": self.value_mark for number in range(SEEDS)}
        keys = sorted(wanted)
        for endpoints in self.holders:
            missing: list[str] = []

            def all_there(endpoints: Endpoints = endpoints, missing: list[str] = missing) -> bool:
                found = endpoints.ask("MGET", *keys)
                missing[:] = [key for key, value in zip(keys, found, strict=True) if value != wanted[key]]
                return not missing

            comes(all_there)
            told = f"{endpoints.name}: of {len(keys)} acknowledged writes {len(missing)} are missing"
            self.hold(not missing, f"{told}{example(missing)}")

    def is_removed(self) -> None:
        """Rows and conflicts are gone where the table is not any more, and only there."""

        def keys(endpoints: Endpoints) -> int:
            return sum(key.startswith("moving:") for key in endpoints.ask("KEYS", "*"))

        gone = comes(lambda: keys(self.outside) == 0)
        left = {endpoints.name: keys(endpoints) for endpoints in self.scene.regions}
        self.hold(gone and all(left[name] > SEEDS for name in HOLDERS), f"keys of moving: {left}")
        wanted = {name: 1 for name in HOLDERS} | {OUTSIDE: 0}
        held = comes(lambda: self.ledgers() == wanted)
        self.hold(held, f"conflicts of moving: {self.ledgers()}")
        refused = self.outside.attempt("GET", "moving:seed:0")
        self.hold(self.sent_elsewhere(refused), f"{OUTSIDE}: {refused}")
        equal, told = settled(self.scene.world.regions)
        self.hold(equal, f"every region has heard of every write: {told[:160]}")

    def is_widened(self) -> None:
        history = self.holders[0].cli("table", "history", "moving").json["history"]
        kept = [(entry["version"], entry["policy"]["placement"]) for entry in history]
        self.hold(kept == [(1, "everywhere"), (2, sorted(HOLDERS))], f"table history: {kept}")
        kept = self.keys_of_moving(self.holders[0])
        told = self.holders[0].cli("table", "alter", "moving", "--placement", "everywhere")
        self.hold(told.code == 0 and told.json["arriving"] == [OUTSIDE], f"back to everywhere: {told}")

        def placed() -> dict[str, object]:
            return {endpoints.name: endpoints.table("moving")["policy"]["placement"] for endpoints in self.scene.regions}

        here = comes(lambda: all(lies == "everywhere" for lies in placed().values()))
        self.hold(here, f"{OUTSIDE} has arrived: {placed()}")
        self.hold(self.keys_of_moving(self.outside) == kept, f"keys of moving: {len(kept)} where it was all the time")
        self.hold(*self.scene.same_everywhere("GET", f"moving:seed:{SEEDS - 1}", wanted=self.value_mark))

    def keys_of_moving(self, endpoints: Endpoints) -> set[str]:
        return {key for key in endpoints.ask("KEYS", "*") if key.startswith("moving:")}


def commands(key: str) -> list[tuple[str | int, ...]]:
    """Reads and writes of a key, alone and beside a key that is everywhere."""
    return [
        ("GET", key),
        ("SET", key, "1"),
        ("MGET", "geode:x", key),
        ("MSET", "geode:x", "1", key, "1"),
        ("DEL", key),
        ("EXISTS", key),
        ("TYPE", key),
        ("TTL", key),
        ("INCR", key),
        ("HGETALL", "docs:hash"),
        ("HSET", "docs:hash", "field", "1"),
        ("SMEMBERS", "docs:set"),
        ("SUNIONSTORE", "geode:copied", "docs:set"),
        ("ZRANGE", "docs:scores", 0, -1),
        ("RENAME", key, "geode:taken"),
        ("SIBLINGS", key),
        ("WITH", "READ", "quorum(2)", "GET", key),
    ]


HOLDERS = ("ap-northeast", "eu-west")
OUTSIDE = "us-east"
SEEDS = 50
PHASE_WRITES = 50
