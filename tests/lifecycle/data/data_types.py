"""One key of every data type in each half of the slots, in the table `default`."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from context import Run
from model import TAGS, Command, Record

from .kind import Kind

YEAR_2100 = 4_102_444_800


@dataclass
class DataType:
    # Write number n, from 1 on. Neither command includes the key.
    write: Callable[[int], Command]
    read: Command
    # The reply after the writes with these numbers.
    value: Callable[[range], Any]


def names(numbers: range) -> list[str]:
    return [f"{n:03}" for n in numbers]


def pairs(numbers: range) -> list[str]:
    return [word for n in numbers for word in (f"{n:03}", str(n))]


TYPES = {
    "string": DataType(lambda n: ("APPEND", f"{n:03}"), ("GET",), lambda ns: "".join(names(ns))),
    "counter": DataType(lambda n: ("INCRBY", n), ("GET",), lambda ns: str(sum(ns))),
    "expiring": DataType(lambda n: ("SET", n, "EXAT", YEAR_2100 + n), ("EXPIRETIME",), lambda ns: YEAR_2100 + ns[-1]),
    "hash": DataType(lambda n: ("HINCRBY", f"{n:03}", n), ("HGETALL",), pairs),
    "set": DataType(lambda n: ("SADD", f"{n:03}"), ("SMEMBERS",), names),
    "zset": DataType(lambda n: ("ZINCRBY", n, f"{n:03}"), ("ZRANGE", 0, -1, "WITHSCORES"), pairs),
    "list": DataType(lambda n: ("RPUSH", f"{n:03}"), ("LRANGE", 0, -1), names),
    "stream": DataType(lambda n: ("XADD", "*", "n", n), ("XLEN",), len),
    "bitmap": DataType(lambda n: ("SETBIT", 9 * n, 1), ("BITCOUNT",), len),
    "hyperloglog": DataType(lambda n: ("PFADD", n), ("PFCOUNT",), len),
    "geo": DataType(lambda n: ("GEOADD", n / 10, 0, n), ("ZCARD",), len),
}


@dataclass
class Counted(Record):
    writes: int = 0

    def problem(self, reply: Any) -> str | None:
        if self.read[0] in ("HGETALL", "SMEMBERS") and sorted(reply) == sorted(self.value):
            return None
        return super().problem(reply)


class DataTypes(Kind):
    def write(self, run: Run) -> None:
        for name, data_type in TYPES.items():
            for tag in TAGS:
                key = f"{name}:{tag}"
                writes = getattr(run.model.records.get(key), "writes", 0) + 1
                read, value = with_key(data_type.read, key), data_type.value(range(1, writes + 1))
                run.write(key, with_key(data_type.write(writes), key), Counted(read, value, writes=writes))


def with_key(command: Command, key: str) -> Command:
    return (command[0], key, *command[1:])
