"""Long runs of valid commands on bitmaps, HyperLogLog values, positions and expiring fields, beside Redis 8.

`tests/compare` covers invalid arguments, but its Redis lacks the newer commands, and its runs are too short for compactions."""

import os
import random
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Node, wait_until
from harness.ports import port_block

sys.path.append(str(Path(__file__).parents[1] / "compare"))
from wire import Wire

Draw = Callable[[random.Random], str]


@pytest.fixture
def newer(tmp_path: Path) -> Iterator[int]:
    """The port of an empty Redis 8."""
    with port_block() as port:
        command = [os.environ["REDIS_8_8"], "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", str(tmp_path)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            try:
                wait_until(redis.Redis(host="127.0.0.1", port=port, retry=None).ping, "Redis starts")
                yield port
            finally:
                process.terminate()


def bits(dice: random.Random) -> str:
    one = dice.choice
    key, other, offset = one("abc"), one("abcd"), one([dice.randrange(200), dice.randrange(4000, 4200), dice.randrange(9000)])
    field = f"{one(['u1', 'u4', 'u8', 'i5', 'i16', 'u63', 'i64'])} {one([offset, f'#{offset % 70}'])}"
    number = one([0, 1, -1, 7, 200, -200, 2**40, 2**62, -(2**62)])
    ends = f"{dice.randint(-600, 600)} {dice.randint(-600, 5000)} {one(['', 'BIT', 'BYTE'])}"
    overflow = f"OVERFLOW {one(['WRAP', 'SAT', 'FAIL'])}"
    if dice.random() < 0.01:
        operation = f"BITOP {one(['AND', 'OR', 'XOR', 'DIFF', 'DIFF1', 'ANDOR', 'ONE'])} {key} {other} {one('abc')} {one(['', 'a', 'd'])}"
        return one([f"DEL {key}", f"APPEND {key} x", f"BITOP NOT {key} {other}", operation, operation, operation])
    return one([
        *[f"SETBIT {key} {offset} {one('01')}"] * 4,
        f"BITFIELD {key} {overflow} SET {field} {number} GET {field} INCRBY {field} {one([1, -3, number])}",
        *(f"GETBIT {other} {offset}", f"BITFIELD_RO {other} GET {field}", f"GET {key}", f"STRLEN {key}"),
        *(f"BITCOUNT {other} {one(['', ends])}", f"BITPOS {other} {one('01')} {one(['', offset // 8, ends])}"),
    ])


def registers(dice: random.Random) -> str:
    key, other = dice.choice("abc"), dice.choice("abcd")
    elements = " ".join(dice.randbytes(dice.randint(1, 10)).hex()[dice.randint(0, 1) :] for _ in range(dice.choice([0, 1, 3, 60])))
    if dice.random() < 0.01:
        return dice.choice([f"DEL {key}", f"PFMERGE {key} {other}", f"PFMERGE {key}", f"COPY {key} d REPLACE"])
    return dice.choice([*[f"PFADD {key} {elements}"] * 4, f"PFCOUNT {other}", f"PFCOUNT {key} {other}"])


def positions(dice: random.Random) -> str:
    one = dice.choice
    point = f"{one([dice.uniform(-179, 179), dice.uniform(10, 11)])} {one([dice.uniform(-60, 60), dice.uniform(50, 51)])}"
    member, radius = dice.randrange(200), one(["20000 m", "300 km", "900 mi", "90000 ft"])
    area = f"{one([f'FROMMEMBER {member}', f'FROMLONLAT {point}'])} {one([f'BYRADIUS {radius}', f'BYBOX 700 {radius}'])}"
    order, details = one(["ASC", "DESC", "COUNT 3", "DESC COUNT 2"]), one(["", "WITHDIST", "WITHCOORD WITHHASH WITHDIST"])
    return one([
        *[f"GEOADD g {one(['', 'NX', 'XX CH', 'CH'])} {point} {member}"] * 3,
        *(f"GEOPOS g {member} 1", f"GEOHASH g {member} 1", f"GEODIST g {member} 1 {one(['', 'km', 'MI'])}", f"ZSCORE g {member}"),
        *(f"GEOSEARCH g {area} {order} {details}", f"GEOSEARCHSTORE d g {area} {one(['', 'STOREDIST'])}", "ZRANGE d 0 -1 WITHSCORES"),
        f"GEORADIUS{one(['', '_RO'])} g {point} {radius} {order} {one([details, 'STORE d', 'STOREDIST d'])}",
        f"GEORADIUSBYMEMBER{one(['', '_RO'])} g {member} {radius} {order} {details}",
    ])


def fields(dice: random.Random) -> str:
    one = dice.choice
    key, names, at = one("abs"), dice.sample("fghi", dice.randint(1, 3)), one([1, *range(4_000_000_000, 4_000_000_004)])
    listed = f"FIELDS {len(names)} {' '.join(names)}"
    pairs = f"FIELDS {len(names)} {' '.join(f'{name} {dice.randrange(9)}' for name in names)}"
    condition = one(["", "", "NX", "XX", "GT", "LT"])
    return one([
        *(f"HSET {key} {names[0]} 1", f"HINCRBY {key} {names[0]} 2", f"HDEL {key} {names[0]}", f"HMGET {key} f g h i", f"HLEN {key}"),
        *(f"HEXPIREAT {key} {at} {condition} {listed}", f"HPEXPIREAT {key} {at}500 {condition} {listed}", f"HPERSIST {key} {listed}"),
        *(f"HEXPIRETIME {key} {listed}", f"HPEXPIRETIME {key} FIELDS 4 f g h i", f"HGETDEL {key} {listed}", f"EXISTS {key}"),
        *(f"HGETEX {key} {one(['', 'PERSIST', f'EXAT {at}', f'PXAT {at}250'])} {listed}", f"COPY a {one('bc')} REPLACE", "SET s text"),
        f"HSETEX {key} {one(['', '', 'FNX', 'FXX'])} {one(['', 'KEEPTTL', f'EXAT {at}', f'PXAT {at}250'])} {pairs}",
        f"{one(['HEXPIRE', 'HPEXPIRE'])} {key} {one([0, -1, 'x', 2**48])} {listed}",
        f"{one(['HTTL', 'HPTTL', 'HPERSIST', 'HGETEX', 'HGETDEL'])} {key} {one(['FIELDS 2 f', 'FIELDS 0 f', 'FIELD 1 f', 'FIELDS 1 no'])}",
        *(f"HSCAN {key} 0 NOVALUES MATCH f", f"HSCAN {key} 0 MATCH novalues", "XREAD COUNT 5 STREAMS x +", f"XADD x {dice.randrange(999)} f v"),
    ])


def conditions(dice: random.Random) -> str:
    one = dice.choice
    key, other, value, condition = one("abc"), one("abcl"), one("12"), f"{one(['IFEQ', 'IFNE'])} {one('12')}"
    expiry = one(["", "", "KEEPTTL", "EXAT 4000000000", "PXAT 4000000000500", "PXAT 1", "EX 0", "PERSIST", "EX"])
    return one([
        f"SET {other} {value} {one(['', '', 'GET', 'NX'])} {condition} {expiry}",
        f"MSETEX {one([2, 2, 2, 2, 0, 1, 9])} {key} {value} {other} 2 {one(['', 'NX', 'XX', 'NX XX'])} {expiry}",
        *(f"DELEX {key} {condition}", f"DELEX {other}", "RPUSH l x", f"INCR {key}", "MGET a b c", f"PEXPIRETIME {key}"),
        "COMMAND GETKEYS MSETEX 2 a 1 b 2 NX",
    ])


def removals(dice: random.Random) -> str:
    one = dice.choice
    group, mode = one("gh"), one(["", "KEEPREF", "DELREF", "ACKED", "ACKED", "ACKED DELREF"])
    ids = f"IDS {one([2, 2, 2, 2, 0, 3])} {dice.randint(1, 6)} {dice.randint(1, 6)}"
    if dice.random() < 0.03:
        return "DEL s"
    return one([
        *[f"XADD s {dice.randint(1, 6)} f v"] * 3,
        *(f"XGROUP CREATE s {group} 0 MKSTREAM", f"XREADGROUP GROUP {group} c COUNT 2 STREAMS s >") * 2,
        *(f"XDELEX s {mode} {ids}", f"XACKDEL s {group} {ids} {mode}", f"XPENDING s {group}", "XRANGE s - +"),
    ])


def comparable(reply: Any) -> Any:
    """Only the code of an error counts, and 12 digits of a float."""
    kind, value = reply
    if kind == "-":
        return kind, value.split()[0]
    if isinstance(value, list):
        return kind, [comparable(part) if isinstance(part[0], str) else [comparable(it) for it in part] for part in value]
    if isinstance(value, bytes) and re.fullmatch(rb"-?\d+\.\d+(e[-+]\d+)?", value):
        return kind, f"{float(value):.12g}"
    return reply


@pytest.mark.parametrize("draw", [bits, registers, positions, fields, conditions, removals])
def test_replies_equal_those_of_redis(server: Node, newer: int, draw: Draw) -> None:
    for protocol in (2, 3):
        dice, wires = random.Random(protocol), [Wire(port, protocol) for port in (newer, server.port)]
        lines = ["FLUSHALL", *(draw(dice) for _ in range(3000))]
        for first in range(0, len(lines), 100):
            some = lines[first : first + 100]
            for wire in wires:
                wire.send([line.encode().split() for line in some])
            for line in some:
                theirs, ours = (comparable(wire.read()) for wire in wires)
                assert ours == theirs, line
        for wire in wires:
            wire.close()


@pytest.mark.parametrize("count", [0, 5, 1000, 50_000])
def test_hyperloglog_values_move_in_both_directions(server: Node, reference: redis.Redis, count: int) -> None:
    clients = [redis.Redis(host="127.0.0.1", port=port) for port in (reference.get_connection_kwargs()["port"], server.port)]
    for client in clients:
        client.pfadd("own", *range(count))
    for client, other in zip(clients, reversed(clients), strict=True):
        client.set("moved", other.get("own"))
        assert (client.pfadd("moved", *range(count)), client.pfcount("moved")) == (0, other.pfcount("own"))
        client.pfadd("moved", *range(-100, 0))
    assert clients[0].pfcount("moved") == clients[1].pfcount("moved") > clients[1].pfcount("own")
