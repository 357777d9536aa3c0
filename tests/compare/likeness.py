"""Whether two replies to the same command say the same: where Redis leaves something open, servers may choose differently."""

import re
from typing import Any

from wire import Reply, Words

# Redis gives these in an order of its own.
UNORDERED = {b"SMEMBERS", b"SUNION", b"SINTER", b"SDIFF", b"KEYS", b"HKEYS", b"HVALS", b"FUNCTION"}
SCANS = {b"SCAN", b"SSCAN", b"HSCAN", b"ZSCAN"}
PICKED_AT_RANDOM = {b"SPOP", b"SRANDMEMBER", b"HRANDFIELD", b"ZRANDMEMBER", b"RANDOMKEY"}
# How much later the one may be asked than the other.
CLOCKS = {b"TTL": 10, b"EXPIRETIME": 10, b"PTTL": 10_000, b"PEXPIRETIME": 10_000, b"TIME": 10}


def alike(words: Words, theirs: Reply, ours: Reply) -> bool:
    """`theirs` is what Redis said."""
    if theirs == ours:
        return True
    name = words[0].upper()
    if theirs[0] != ours[0]:
        return False
    if theirs[0] == "-":
        # Programs go by the first word, unless that is the one for everything.
        code = theirs[1].split(" ", 1)[0]
        return code != "ERR" and code == ours[1].split(" ", 1)[0]
    if name == b"WAIT":
        # The other two regions are replicas, and this Redis has none.
        return ours[0] == ":" and 0 <= ours[1] <= 2
    if name in PICKED_AT_RANDOM:
        return shape(theirs) == shape(ours)
    if name.startswith((b"GEOSEARCH", b"GEORADIUS")) and theirs[0] == "*":
        options = {word.upper() for word in words}
        if b"ANY" in options:
            return shape(theirs) == shape(ours)
        return not options & {b"ASC", b"DESC", b"COUNT"} and in_any_order(theirs, ours, False)
    if name in CLOCKS and theirs[0] == ":":
        return theirs[1] > 0 and ours[1] > 0 and abs(theirs[1] - ours[1]) <= CLOCKS[name]
    if name == b"XPENDING" and theirs[0] == "*":
        return open_entries(theirs) == open_entries(ours)
    if name in SCANS and theirs[0] == "*":
        return theirs[1][0] == ours[1][0] and in_any_order(theirs[1][1], ours[1][1], name in (b"HSCAN", b"ZSCAN"))
    return (name in UNORDERED or name == b"HGETALL") and in_any_order(theirs, ours, name == b"HGETALL")


def in_any_order(theirs: Reply, ours: Reply, pairs: bool) -> bool:
    if theirs[0] != ours[0] or theirs[0] not in "*~%":
        return False
    parts: list[Any] = [theirs[1], ours[1]]
    if pairs and theirs[0] != "%":
        parts = [list(zip(part[::2], part[1::2], strict=False)) for part in parts]
    return sorted(parts[0], key=repr) == sorted(parts[1], key=repr)


def open_entries(reply: Reply) -> Any:
    """Entries of a stream that nobody has acknowledged, without how many milliseconds ago they were given out."""
    return [(entry[1][:2], entry[1][3:]) if entry[0] == "*" and len(entry[1]) == 4 else entry for entry in reply[1]]


def shape(reply: Reply) -> Any:
    """How many of what: all that two random picks have in common."""
    kind, value = reply
    return (kind, len(value), shape(value[0]) if value and isinstance(value[0], tuple) else None) if kind in "*~" else kind


def kind_of(reply: Reply) -> str:
    """What many replies have in common: differences are told once for each."""
    kind, value = reply
    if kind == "-":
        return re.sub(r"'[^']*'|-?\d+", "#", value)
    if kind in "*~%":
        return kind + str(min(len(value), 1))
    return kind + (str(max(-2, min(2, value))) if kind == ":" else "")
