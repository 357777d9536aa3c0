"""Sessions that travel: what was written and seen in one region is there in the next, or it says who lacks what."""

import time

from clients import Endpoints
from scene import Scenario, example
from spare import OtherWorld


class Sessions(Scenario):
    name = "sessions"

    def before(self) -> None:
        self.travels()
        self.travels_between_endpoints()
        self.refuses_tokens()

    def travels(self) -> None:
        """Each write is read in the next region with the token of the last; the wait is measured from the acknowledgement."""
        above, wrong, pairs = [], [], [(a, b) for a in self.scene.regions for b in self.scene.others(a)]
        for number in range(1, HOPS + 1):
            here, there = pairs[number % len(pairs)]
            with here.client() as writer, there.client() as reader:
                reader.ask("PING")
                writer.ask("SET", "geode:hops", number)
                start = time.monotonic()
                reader.ask("SESSION", "RESUME", writer.token())
                saw = reader.ask("GET", "geode:hops")
                took_ms = (time.monotonic() - start) * 1000
            above.append(took_ms - self.scene.rtt_ms(here, there) / 2)
            if saw != str(number):
                wrong.append(f"{there.name} read {saw} after {here.name} wrote {number}")
        self.scene.figures.add("session read after moving region, beyond one way", above, "p99 <= 5")
        self.hold(not wrong, f"{HOPS} tokens carried to another region, {len(wrong)} reads missed the write{example(wrong)}")

    def travels_between_endpoints(self) -> None:
        """HTTP to RESP to HTTP, each in another region; later writes carry earlier ones with them."""
        first, second, third = self.scene.regions
        answer = first.record("PUT", "geode", "journey", {"value": "1"})
        with second.client() as client:
            client.ask("SESSION", "RESUME", answer.session)
            saw = client.ask("GET", "geode:journey")
            client.ask("SET", "geode:answer", f"to {saw}")
            token = client.token()
        reply = third.record("GET", "geode", "answer", Lightcone_Session=token)
        journey = third.record("GET", "geode", "journey", Lightcone_Session=reply.session)
        seen = (saw, reply.body.get("value"), journey.body.get("value"))
        self.hold(seen == ("1", "to 1", "1"), f"HTTP in {first.name}, RESP in {second.name}, HTTP in {third.name}: read {seen}")

    def refuses_tokens(self) -> None:
        """Each refusal has the code for bad tokens."""
        endpoints = self.scene.regions[0]
        with endpoints.client() as client:
            client.ask("SET", "geode:token", "1")
            good = client.token()
        middle = len(good) // 2
        bad = {
            "garbage": "not-a-token",
            "empty": "",
            "forged signature": good[:-2] + ("AA" if good[-2:] != "AA" else "BB"),
            "forged content": good[:middle] + ("A" if good[middle] != "A" else "B") + good[middle + 1 :],
            "cut short": good[:-4],
            "foreign": self.foreign_token(),
        }
        for what, token in bad.items():
            outcome = endpoints.attempt("SESSION", "RESUME", token)
            held = outcome.refused_as("TOKEN")
            self.hold(held, f"a token that is {what}: {outcome}")
            if not token:
                continue
            answer = endpoints.record("GET", "geode", "token", Lightcone_Session=token)
            self.hold((answer.status, answer.body.get("code")) == (400, "bad_token"), f"the same over HTTP: {answer}")

    def foreign_token(self) -> str:
        """Of another cluster, with a session of its own."""
        with OtherWorld(self.scene.world) as other, other.client() as client:
            client.ask("SET", "key", "value")
            return client.token()

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        with alone.client() as client:
            client.ask("SET", "geode:left-behind", "1")
            token = client.token()
        with others[0].client() as client:
            client.ask("SESSION", "RESUME", token)
            outcome = client.attempt("GET", "geode:left-behind")
        held = outcome.refused_as("BEHIND") and alone.name in outcome.error and others[0].name in outcome.error
        self.hold(held, f"a session of {alone.name} reads in {others[0].name}: {outcome}")
        answer = others[1].record("GET", "geode", "left-behind", Lightcone_Session=token)
        held = (answer.status, answer.body.get("code")) == (503, "behind") and alone.name in answer.body["detail"]
        self.hold(held, f"and in {others[1].name} over HTTP: {answer}")
        self.token = token

    def after_heal(self, alone: Endpoints, others: list[Endpoints]) -> None:
        with others[0].client() as client:
            client.ask("SESSION", "RESUME", self.token)
            outcome = client.attempt("GET", "geode:left-behind")
        self.hold(outcome.reply == "1", f"the same session after the heal: {outcome}")

    def during_split(self, one: Endpoints, other: Endpoints, between: Endpoints) -> None:
        """What `one` wrote reaches `other` through the region between, or is read there."""
        with one.client() as client:
            client.ask("SET", "geode:round", "1")
            token = client.token()
        with other.client() as client:
            client.ask("SESSION", "RESUME", token)
            outcome, receipt = client.attempt("GET", "geode:round"), client.receipt()
        told = f"a session of {one.name} reads in {other.name}, cut from it: {outcome}, from {receipt['regions']}"
        self.hold(outcome.reply == "1", told)


HOPS = 120
