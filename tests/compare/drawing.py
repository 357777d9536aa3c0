"""What clients do, drawn by chance: single commands, and transactions with somebody else in between."""

import random

from grammar import Command
from servers import Line
from values import Values
from wire import Words

# How often a command is drawn; all others 1.
SHARES = {"SET": 5, "HSET": 4, "SADD": 4, "ZADD": 6, "RPUSH": 4, "LPUSH": 3, "XADD": 5, "GEOADD": 5, "XREADGROUP": 3, "EXPIRE": 2, "FLUSHALL": 0.3, "FLUSHDB": 0.3, "RESET": 0.2, "HELLO": 0.2}
# Written by these a key depends on chance, and is removed.
BY_CHANCE = {b"SPOP"}
# They are drawn in their places, not anywhere.
OF_TRANSACTIONS = {"MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH"}

# Redis 7.0 lacks them. tests/redis/test_data_types_compared.py compares them with Redis 8.
NEWER = {"HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT", "HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME", "HPERSIST", "HGETEX", "HSETEX", "HGETDEL"}
NEWER |= {"DELIFEQ", "MSETEX", "XACKDEL", "XDELEX"}
# Redis lacks these.
SERIALIZING = {"DUMPPART", "RESTOREPART"}

# Where these say how long they wait, if there is nothing to take.
TIMEOUT_AT = {b"BLMPOP": 1, b"BZMPOP": 1} | dict.fromkeys([b"BLPOP", b"BRPOP", b"BLMOVE", b"BRPOPLPUSH", b"BZPOPMIN", b"BZPOPMAX"], -1)


def waits_long(timeout: bytes) -> bool:
    """Whether it is a time at all, and none of a moment: 0 is for ever."""
    try:
        return float(timeout) == 0 or float(timeout) >= 1
    except ValueError:
        return False


class Drawing:
    """An endless play."""

    def __init__(self, dice: random.Random, commands: list[Command]) -> None:
        # Redis has none of the commands about tables and sessions. A subscription is answered several times, see `cargo xtask clients`.
        drawn = [one for one in commands if one.group != "Tables and sessions" and not one.name.endswith("SUBSCRIBE")]
        # Redis has no quotas either. tests/quotas covers them.
        drawn = [one for one in drawn if one.group != "Quotas"]
        # A monitor gets more than replies, and Redis 7.0 has no WAITAOF. tests/redis/test_monitoring.py covers both.
        drawn = [one for one in drawn if one.name not in ("MONITOR", "WAITAOF")]
        # Random ACL rules would lock the clients out. tests/residency/test_users.py compares permissions.
        self.commands = [one for one in drawn if one.name not in OF_TRANSACTIONS | NEWER | SERIALIZING and one.name != "ACL"]
        self.shares = [SHARES.get(command.name, 1) for command in self.commands]
        self.dice = dice
        self.values = Values(dice, self.commands)

    def lines(self, count: int) -> list[Line]:
        found: list[Line] = []
        while len(found) < count:
            found += self.transaction() if self.dice.random() < 0.03 else self.single("A")
        return found

    def single(self, client: str) -> list[Line]:
        words = self.values.draw(self.dice.choices(self.commands, self.shares)[0])
        upper = [word.upper() for word in words]
        if upper[0] == b"QUIT":
            client = "C"
        if upper[:2] == [b"CLIENT", b"REPLY"]:
            # A reply that does not come cannot be compared.
            words[2:] = [b"ON"]
        if upper[:2] == [b"CLIENT", b"TRACKING"]:
            # Invalidations would arrive between the replies. tests/routing/test_tracking.py compares them.
            words[2:] = [b"OFF"]
        if upper[0] in TIMEOUT_AT and len(words) > 2 and waits_long(words[TIMEOUT_AT[upper[0]]]):
            words[TIMEOUT_AT[upper[0]]] = b"0.01"
        if upper[0] == b"XADD":
            # An id that the server makes tells the time.
            words = [b"7-1" if word == b"*" else word for word in words]
        if upper[0].startswith(b"SORT") and b"BY" in upper and words[1][:1] == b"t":
            # Texts that no key weighs come in the order of a set's memory.
            words = [word for word in words if word.upper() != b"ALPHA"]
        removed: list[Words] = [[b"DEL", words[1]]] if upper[0] in BY_CHANCE and len(words) > 1 else []
        return [(client, words) for words in [words, *removed]]

    def transaction(self) -> list[Line]:
        found: list[Line] = []
        if self.dice.random() < 0.6:
            keys = [self.dice.choice([b"s1", b"s2", b"h1", b"t1", b"z1", b"c1"]) for _ in range(self.dice.randint(1, 2))]
            found.append(("A", [b"WATCH", *keys]))
            found += self.single(self.dice.choice("AB"))
            found += [("A", [b"UNWATCH"])] if self.dice.random() < 0.1 else []
        found.append(("A", [b"MULTI"]))
        for _ in range(self.dice.randint(0, 4)):
            found += self.single("A")
        odd = self.dice.choice([[b"MULTI"], [b"WATCH", b"x"], [b"UNWATCH"], [b"EXEC", b"x"], [b"nosuch"]])
        found += [("A", odd)] if self.dice.random() < 0.1 else []
        return [*found, ("A", [b"EXEC" if self.dice.random() < 0.88 else b"DISCARD"])]
