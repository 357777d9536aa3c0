"""What stands in the place of each word of a command's arguments: usually something sensible, now and then not."""

import hashlib
import random
import time

from grammar import Command, Part
from payloads import PAYLOADS
from wire import Words

KEYS = {"Strings": "s", "Counters": "c", "Hashes": "h", "Lists": "q", "Sets": "t", "Sorted sets": "z", "Streams": "e"}
# In these sorted sets all scores are equal; only there ranges by member have a meaning.
LEVEL = ["l1", "l2", "l3"]
BY_MEMBER = {"ZLEXCOUNT", "ZRANGEBYLEX", "ZREVRANGEBYLEX", "ZREMRANGEBYLEX"}
BY_SCORE = {"ZCOUNT", "ZRANGEBYSCORE", "ZREVRANGEBYSCORE", "ZREMRANGEBYSCORE"}

TEXTS: list[str | bytes] = [
    *("a", "b", "c", "foo", "bar", "A", "aa", "ab", "", " ", "0", "1", "-1", "10", "3.5", "-0.25", "é", "x" * 50, "007"),
    *(" 5", "5 ", "+5", "1e3", "inf", "nan", "0x10", "hello world", "9223372036854775807", "-9223372036854775808"),
    *("9223372036854775808", b"\xff\x00\r\n"),
]
WHOLE = ["0", "1", "-1", "2", "3", "5", "10", "-3", "100"]
ODD_WHOLE = [
    *("9223372036854775807", "-9223372036854775808", "9223372036854775808", "99999999999999999999", "4294967296"),
    *("x", "", "1.5", "+1", "01", " 1", "1 ", "-0", "1e1", "0x1"),
]
# Sums of these have no digits that could be rounded differently.
DECIMAL = ["0", "1", "-1", "1.5", "-2.25", "3", "1e3", "100", "0.5", "10.25", "3.0", ".5", "5.", "+2", "-0.125"]
# Nor do these have any, where nothing is summed: but some versions write them with more digits.
LONG_DECIMAL = ["0.1", "-0.7", "1e-5", "3.3333333333333335"]
ODD_DECIMAL = [
    *("inf", "-inf", "+inf", "nan", "x", "", " 1", "1 ", "1_0", "1,5", "-0", "-0.0", "infinity", "INF", "NaN", "1e", "--1", "0x10"),
    *("1e400", "-1e400", "1e308", "-1e308", "1e17", "123456789012345678", "1e-320", "1e-400"),
]
SCORE_ENDS = ["0", "1", "2", "3", "1.5", "-1", "(1", "(2", "-inf", "+inf", "inf", "(0", "(-inf", "(inf", "(", "x", "1e400", " 1"]
MEMBER_ENDS = ["-", "+", "[a", "(a", "[b", "(b", "[aa", "[c", "(foo", "[", "(", "x", "", "-a"]
PATTERNS = [
    *("*", "s*", "?*", "h*", "b*", "?1", "[sh]1", "[^s]*", "[a-m]?", "s[1-2]", r"s\1", "", "*1*", "[", "[a", "s1", "S1", "[^"),
    *("[]1", "[z-a]1", "\\", r"[\s]1", "?", "??*", "a*", "*o*", "[a-c]*", "a**b", "*?"),
]
IDS = [
    *("1-1", "1-2", "2-1", "3", "3-0", "5-1", "5-2", "7-3", "9-1", "12-0", "20-5", "99-1", "150-7", "0-0", "0-1", "0"),
]
ODD_IDS = ["x", "", "1-", "-1", "1-x", "1-2-3", "18446744073709551615-18446744073709551615", "18446744073709551616", "(1-1"]
LIBRARIES = [
    "#!lua name=one\nredis.register_function('first', function(keys, args) return args[1] end)",
    "#!lua name=one\nredis.register_function('first', function(keys, args) return redis.call('GET', keys[1]) end)",
    "#!lua name=two\nredis.register_function{function_name='second', callback=function(keys, args) return #keys end, flags={'no-writes'}}",
    "#!lua name=two\nredis.register_function('first', function(keys, args) return 2 end)",
    *("#!lua name=one\n", "#!lua\nreturn 1", "#!js name=x\n1", "return 1", "#!lua name=a b\n", "#!lua name=three\nreturn ("),
]
SECONDS = ["100", "1000", "100000", "0", "-1", "x", "", "9999999999", "9999999999999", "9223372036854775", "9223372036854775807"]
TYPES = ["string", "hash", "set", "zset", "list", "HASH", "foo", "normal", "pubsub", "master"]


SCRIPTS = [
    *("return 1", "return 2.7", "return -2.7", "return 'x'", "return true", "return false", "return {1, 2, nil, 4}", "return {}"),
    *("return KEYS", "return ARGV", "return {KEYS[1], ARGV[1]}", "return #KEYS + #ARGV", "return KEYS[1]", "return tonumber(ARGV[1])"),
    *("return redis.call('GET', KEYS[1])", "return redis.call('TYPE', KEYS[1])", "return redis.call('EXISTS', KEYS[1])"),
    *("return redis.call('SET', KEYS[1], ARGV[1])", "return redis.pcall('INCR', KEYS[1])", "return redis.call('INCR', KEYS[1])"),
    *("return redis.call('HGETALL', KEYS[1])", "return redis.call('ZRANGE', KEYS[1], 0, -1, 'WITHSCORES')", "return redis.call('GET')"),
    *("return redis.error_reply('MINE no')", "return redis.status_reply('OK')", "return {err = 'MINE no'}", "return {ok = 'OK'}"),
    *("return redis.sha1hex(ARGV[1] or '')", "return cjson.encode({1, 2.5, 'x/y', true})", "return cjson.decode('[1, {\"a\": 2}]')[2].a"),
    *("return cmsgpack.pack({1, 'a', -1, 300, 0.5})", "return {cmsgpack.unpack(cmsgpack.pack(1, 'b', {2}))}", "return struct.pack('>I2h', 258, -2)"),
    *("return {struct.unpack('<i4', struct.pack('<i4', -5))}", "return bit.tohex(bit.bxor(255, 15))", "return bit.lshift(1, 31)"),
    *("return string.format('%5.1f|%d|%s', 2.25, 7, 'x')", "return {string.find('a.b', '.', 1, true)}", "return (string.gsub('hello', 'l', 'L'))"),
    *("local t = {3, 1, 2} table.sort(t) return t", "return {unpack({1, 2, 3}, 2)}", "return redis.call('nosuch')", "return (", "x = 1"),
    *("return x", "error('mine')", "return redis.call('MULTI')", "return math.floor(-2.5)", "return tostring(0.5)", "return 10 % 3"),
]


class Values:
    """Fills the places of a command's arguments."""

    def __init__(self, dice: random.Random, all_commands: list[Command]) -> None:
        self.dice = dice
        self.all_commands = all_commands

    def draw(self, command: Command) -> Words:
        """A whole command, nearly always right."""
        parts = command.draw(self.dice)
        words = {part.word for part in parts if part.is_literal}
        keys = sum(part.word == "key" for part in parts)
        if self.chance(0.9):
            parts = self.as_many(parts, "id" if command.name.startswith("XREAD") else "weight", keys)
        level = command.name in BY_MEMBER or "BYLEX" in words or command.name == "ZADD" and self.chance(0.2)
        place = Place(command, words, keys, level)
        filled = [command.name, *(piece for part in parts for piece in self.filled(part, place))]
        return self.slightly_wrong([piece if isinstance(piece, bytes) else piece.encode() for piece in filled])

    def as_many(self, parts: list[Part], word: str, keys: int) -> list[Part]:
        """One such value for each key, where there is any."""
        at = next((at for at, part in enumerate(parts) if part.word == word), None)
        if at is None:
            return parts
        others = [part for part in parts if part.word != word]
        return [*others[:at], *[Part(word)] * keys, *others[at:]]

    def filled(self, part: Part, place: "Place") -> list[str | bytes]:
        if part.is_literal:
            return [part.word.lower() if self.chance(0.2) else part.word]
        value = getattr(self, part.word.rstrip("12").replace("-", "_"))(place)
        return value if isinstance(value, list) else [value]

    def slightly_wrong(self, words: Words) -> Words:
        """Now and then a word is missing, too much, in the wrong place or another one."""
        if self.chance(0.1):
            words[0] = words[0].lower()
        # Members of level sets must not get scores by mistake.
        if not self.chance(0.04) or words[0].upper() == b"ZADD":
            return words
        at = self.dice.randrange(1, len(words) + 1)
        # No small number: a key that ended in a millisecond would be there for one of the servers.
        stray = self.one("foo", "", "0", "-1", "NX", "GET", "WITHSCORES", "LIMIT", "*").encode()
        match self.dice.randrange(4):
            case 0:
                return words[:at] + words[at + 1 :]
            case 1:
                return [*words[:at], stray, *words[at:]]
            case 2:
                return words[:at]
            case _:
                return [*words[:at], stray, *words[at + 1 :]]

    def chance(self, share: float) -> bool:
        return self.dice.random() < share

    def one(self, *choices: str) -> str:
        return self.dice.choice(choices)

    def whole_number(self) -> str:
        return self.dice.choice(ODD_WHOLE if self.chance(0.08) else WHOLE)

    def decimal_number(self) -> str:
        return self.dice.choice(ODD_DECIMAL if self.chance(0.08) else DECIMAL)

    # From here on one method for each word of the page.

    def key(self, place: "Place") -> str:
        if place.level:
            return self.dice.choice(LEVEL)
        # Other commands would show the bytes of a HyperLogLog, or store scores that are no positions.
        if place.command.group in ("HyperLogLog", "Geo"):
            return place.command.name[0].lower() + self.one("1", "1", "2")
        if self.chance(0.08):
            return self.one("s1", "h1", "q1", "t1", "z1", "none", "", "x1", "x2")
        if place.command.name.startswith("SORT"):
            return self.one("q", "q", "t", "z") + self.one("1", "2", "3")
        if place.command.group == "Blocking commands":
            return ("z" if place.command.name.startswith("BZ") else "q") + self.one("1", "2", "3")
        family = KEYS.get(place.command.group.replace("Bitmaps", "Strings")) or self.one(*KEYS.values())
        if place.command.group == "Sorted sets" and self.chance(0.05):
            family = "t"
        return family + self.one("1", "2", "3")

    source = newkey = key

    def destination(self, place: "Place") -> str:
        return "found" if place.command.group == "Geo" else self.key(place)

    def bit(self, _place: "Place") -> str:
        return self.one("0", "1") if self.chance(0.95) else self.one("2", "-1", "x")

    def encoding(self, _place: "Place") -> str:
        return self.one("u1", "u8", "i5", "i16", "u63", "i64") if self.chance(0.95) else self.one("u64", "i0", "x", "")

    def number(self, _place: "Place") -> str:
        return self.one(*WHOLE, "255", "x")

    def longitude(self, _place: "Place") -> str:
        return str(self.dice.uniform(10, 12)) if self.chance(0.97) else self.one("181", "-200", "x")

    latitude = longitude

    def radius(self, _place: "Place") -> str:
        return self.one("0", "50", "150", "200000") if self.chance(0.95) else self.one("-1", "x")

    width = height = radius

    def unit(self, _place: "Place") -> str:
        return self.one("m", "km", "KM", "mi", "ft") if self.chance(0.95) else "yd"

    def numkeys(self, place: "Place") -> str:
        return str(place.keys) if self.chance(0.95) else self.one("0", "-1", "5", "x", "1")

    def value(self, place: "Place") -> str | bytes:
        if place.command.name == "CONFIG":
            return "1"
        return self.dice.choice(TEXTS)

    def db(self, _place: "Place") -> str:
        # One that there is not is refused before it is queued.
        return self.one("1", "0", "2")

    destination_db = db

    message = username = password = element = pivot = value

    def numreplicas(self, _place: "Place") -> str:
        """More would make both servers wait, and for ever if the timeout became 0."""
        return self.one("0", "0", "-1", "x")

    def event(self, _place: "Place") -> str:
        return self.one("command", "none")

    def timeout(self, place: "Place") -> str:
        """Both servers wait for so long if there is nothing."""
        if place.command.name in ("WAIT", "CLIENT"):
            return self.one("1", "0", "x", "-1")
        return "0.01" if self.chance(0.95) else self.one("x", "-1", "")

    def rank(self, _place: "Place") -> str:
        return self.one("1", "2", "-1", "-2", "0", "x")

    def field(self, _place: "Place") -> str:
        return self.one("a", "b", "c", "d", "foo", "aa", "", "1", "2", "é")

    member = prefix = field

    def score(self, place: "Place") -> str:
        if not place.level and self.chance(0.1):
            return self.dice.choice(LONG_DECIMAL)
        return "0" if place.level else self.decimal_number()

    weight = score

    def increment(self, place: "Place") -> str:
        if place.command.name == "BITFIELD":
            return self.number(place)
        return self.decimal_number() if "FLOAT" in place.command.name or place.command.name == "ZINCRBY" else self.whole_number()

    def decrement(self, _place: "Place") -> str:
        return self.whole_number()

    def count(self, place: "Place") -> str:
        # Every key that is asked for at random costs as much as one that is there.
        return self.whole_number() if not place.command.name.endswith(("MEMBER", "FIELD")) else self.one("0", "1", "2", "100", "-2", "x", "3")

    index = limit = length = len = num_matches = count

    def end(self, place: "Place") -> str:
        return self.start(place) if place.command.group == "Streams" else self.count(place)

    def offset(self, place: "Place") -> str:
        return self.one("0", "1", "3", "10", "-1", "x", "536870912") if place.command.name == "SETRANGE" else self.whole_number()

    def start(self, place: "Place") -> str:
        if place.command.group == "Streams":
            return self.one("-", "+", "(1-1", "(5-1", "(+") if self.chance(0.4) else self.id(place)
        if "BYLEX" in place.options or place.command.name in BY_MEMBER:
            return self.dice.choice(MEMBER_ENDS)
        if "BYSCORE" in place.options or place.command.name in BY_SCORE:
            return self.dice.choice(SCORE_ENDS)
        return self.whole_number()

    stop = min = max = start

    def cursor(self, _place: "Place") -> str:
        return "0" if self.chance(0.95) else self.one("x", "12x", "-1", "")

    def pattern(self, place: "Place") -> str:
        # Without a place for the element the order of a set would be that of its memory.
        return self.one("s*", "*", "h*->a", "none*", "t*") if place.command.name.startswith("SORT") else self.dice.choice(PATTERNS)

    def seconds(self, _place: "Place") -> str:
        return self.dice.choice(SECONDS)

    def milliseconds(self, place: "Place") -> str:
        if place.command.name.startswith("XREAD"):
            return self.timeout(place).replace("0.01", "10")
        # Never so soon that it could happen before one of the servers is asked.
        return self.dice.choice([number + "000" if number in ("100", "1000") else number for number in SECONDS])

    def unix_time_seconds(self, place: "Place") -> str:
        return self.later(self.seconds(place), 1)

    def unix_time_milliseconds(self, place: "Place") -> str:
        return self.later(self.milliseconds(place), 1000)

    def later(self, amount: str, scale: int) -> str:
        """Counted from now: a string that has ended before it was set is there for Redis until somebody looks."""
        return str(int(amount) + int(time.time()) * scale) if amount.isdigit() and 0 < int(amount) < 1e10 else amount

    def type(self, _place: "Place") -> str:
        return self.dice.choice(TYPES)

    def protover(self, _place: "Place") -> str:
        return self.one("2", "3", "2", "3", "4", "x", "")

    def clientname(self, _place: "Place") -> str:
        return self.one("me", "you", "a b", "", "é")

    def name(self, place: "Place") -> str:
        if place.command.name == "CLIENT":
            return self.clientname(place)
        if place.command.name == "FUNCTION":
            return self.one("one", "two", "nosuch")
        return self.one("nosuch", "neither", "")

    def version(self, _place: "Place") -> str:
        return self.one("1.0", "a b")

    def id(self, place: "Place") -> str:
        if place.command.group != "Streams":
            return self.one("999999999", "0", "-1", "x")
        if place.command.name.startswith("XREAD") and self.chance(0.5):
            return ">" if place.command.name == "XREADGROUP" else self.one("$", "0")
        return self.dice.choice(ODD_IDS if self.chance(0.05) else IDS)

    last_id = max_deleted_id = id

    def group(self, _place: "Place") -> str:
        return self.one("g", "g", "g", "other", "")

    def consumer(self, _place: "Place") -> str:
        return self.one("ann", "bob", "")

    def threshold(self, place: "Place") -> str:
        return self.id(place) if "MINID" in place.options else self.whole_number()

    def min_idle_time(self, _place: "Place") -> str:
        """Either all entries have been open for so long, or none but those of which a claim says it."""
        return self.one("0", "0", "3600000", "-1", "x")

    def ms(self, _place: "Place") -> str:
        return self.one("0", "5", "7200000", "x")

    def entries_read(self, _place: "Place") -> str:
        return self.whole_number()

    entries_added = entries_read

    def filter(self, _place: "Place") -> list[str | bytes]:
        """Nobody who is connected: the others are needed."""
        wanted = self.one("ADDR 127.0.0.1:1", "USER nobody", "TYPE pubsub", "TYPE foo", "SKIPME yes", "SKIPME x", "FOO 1", "ID x")
        return ["ID", "999999999", *wanted.split(" ")]

    def category(self, _place: "Place") -> str:
        return self.one("hash", "nosuch")

    def section(self, _place: "Place") -> str:
        return self.one("server", "clients", "memory", "persistence", "stats", "replication", "keyspace", "all", "nosuch")

    def command(self, _place: "Place") -> list[str | bytes]:
        return list(self.draw(self.dice.choice([command for command in self.all_commands if command.name != "COMMAND"])))

    def arg(self, place: "Place") -> list[str | bytes]:
        return [] if place.command.name == "COMMAND" else [self.dice.choice(TEXTS)]

    def script(self, _place: "Place") -> str:
        return self.dice.choice(SCRIPTS)

    def function(self, _place: "Place") -> str:
        return self.one("first", "second", "nosuch", "")

    def code(self, _place: "Place") -> str:
        return self.dice.choice(LIBRARIES)

    def dump(self, _place: "Place") -> str:
        return self.one("", "x")

    def ttl(self, _: "Place") -> str:
        return self.one("0", "0", "100000000", "-1", "x")

    def serialized_value(self, _: "Place") -> bytes:
        return self.dice.choice(PAYLOADS)

    def frequency(self, _: "Place") -> str:
        return self.one("0", "5", "255", "256", "-1", "x")

    def sha(self, _place: "Place") -> str:
        known = hashlib.sha1(self.dice.choice(SCRIPTS).encode()).hexdigest()
        return known.upper() if self.chance(0.1) else known

    def channel(self, _place: "Place") -> str:
        return self.one("news", "weather", "")


class Place:
    """What a value may depend on."""

    def __init__(self, command: Command, options: set[str], keys: int, level: bool) -> None:
        self.command, self.options, self.keys, self.level = command, options, keys, level
