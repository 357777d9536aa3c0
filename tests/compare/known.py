"""What docs/reference/commands.md says is not as in Redis: how each of these differences looks when it is met."""

import re
from collections.abc import Callable

from likeness import SCANS, alike
from wire import Reply, Words

# The command in capitals, what Redis said, what Lightcone said.
Looks = Callable[[Words, Reply, Reply], bool]


def known(words: Words, theirs: Reply, ours: Reply) -> str | None:
    """The name of the difference that this is, if it is one."""
    upper = [word.upper() for word in words]
    return next((name for name, looks in DIFFERENCES.items() if looks(upper, theirs, ours)), None)


def server_facts(words: Words, theirs: Reply, ours: Reply) -> bool:
    about = words[0] in (b"INFO", b"HELLO", b"TIME") or words[0] == b"COMMAND" and words[1:2] != [b"GETKEYS"]
    about |= words[:2] in ([b"FUNCTION", b"DUMP"], [b"FUNCTION", b"STATS"], [b"CLIENT", b"LIST"], [b"CLIENT", b"INFO"], [b"CLIENT", b"ID"], [b"CONFIG", b"GET"])
    about |= words[0] in (b"ROLE", b"LASTSAVE", b"LOLWUT", b"MEMORY", b"SLOWLOG", b"LATENCY")
    if words[:2] == [b"SCRIPT", b"DEBUG"]:
        # Redis refuses to switch its debugger while replies are pending. Lightcone has no debugger to switch.
        return theirs[0] == "-" and "outside a pipeline" in theirs[1]
    return (about or words[1:] == [b"HELP"]) and theirs[0] == ours[0] != "-"


def later_versions(words: Words, theirs: Reply, _ours: Reply) -> bool:
    if words[:2] in ([b"COMMAND", b"GETKEYS"], [b"COMMAND", b"GETKEYSANDFLAGS"]):
        has_no_source = words[2:-1] == [b"PFMERGE"]
        return theirs[0] == "-" and ("number of arguments" in theirs[1] or has_no_source)
    if words[0] == b"CLIENT":
        return words[1] in (b"SETINFO", b"NO-TOUCH") and theirs[1].startswith("unknown subcommand", 4)
    if words[0] == b"HSCAN" and b"NOVALUES" in words or words[0] == b"XREAD" and b"+" in words:
        return theirs[0] == "-"
    if words[0] == b"BITOP":
        return words[1] in (b"DIFF", b"DIFF1", b"ANDOR", b"ONE") and theirs[0] == "-"
    if words[0].startswith(b"XREAD"):
        return theirs[0] == "-" and theirs[1].startswith("ERR Unbalanced")
    return words[0] in (b"ZRANK", b"ZREVRANK") and len(words) > 3 and "wrong number of arguments" in str(theirs[1])


def numbers(words: Words, theirs: Reply, ours: Reply) -> bool:
    odd = any(re.fullmatch(rb"\(?(|\s.*|[-+]?0X.*)", word) for word in words[1:])
    # Or such a text was stored before.
    odd |= words[0] in (b"INCRBYFLOAT", b"HINCRBYFLOAT", b"SORT", b"SORT_RO")
    refused = ours[0] == "-" and ("not a" in ours[1] and "float" in ours[1] or "converted into double" in ours[1])
    # Redis takes a score too small for a float for an error of the next sort.
    if words[0].startswith(b"SORT") and theirs[0] == "-" != ours[0]:
        return "converted into double" in theirs[1]
    return odd and theirs[0] != "-" and refused


def two_mistakes(words: Words, theirs: Reply, ours: Reply) -> bool:
    if theirs[0] == ours[0] == "-" and theirs[1] == "ERR syntax error" and ours[1].endswith("float"):
        return words[0].startswith(b"Z")
    if theirs[0] == ours[0] == "-" and words[0] in (b"BLMPOP", b"BZMPOP"):
        return True
    codes = {reply[1].split(" ", 1)[0] for reply in (theirs, ours) if reply[0] == "-"}
    return codes in ({"ERR", "WRONGTYPE"}, {"ERR", "WRONGPASS"})


def cursors(words: Words, theirs: Reply, ours: Reply) -> bool:
    if words[0] not in SCANS or not theirs[0] == ours[0] == "*":
        return False
    asked, given = words[1 if words[0] == b"SCAN" else 2], theirs[1][0][1]
    return asked != b"0" or given != b"0" or given != ours[1][0][1]


def encodings(words: Words, theirs: Reply, ours: Reply) -> bool:
    if words[0] == b"DUMP":
        return theirs[0] == ours[0] == "$" and None not in (theirs[1], ours[1])
    return words[0] == b"OBJECT" and (theirs[0] == ours[0] != "-" or words[1] == b"FREQ")


def sums(words: Words, theirs: Reply, ours: Reply) -> bool:
    if words[0] not in (b"INCRBYFLOAT", b"HINCRBYFLOAT"):
        return False
    return far(theirs) or theirs[0] == ours[0] and (theirs[0] == "-" or near(theirs[1], ours[1]))


def far(reply: Reply) -> bool:
    """A number that only C's long double can hold."""
    return reply[0] == "$" and len(reply[1].partition(b".")[0]) > 309


def near(one: bytes, other: bytes) -> bool:
    # Redis writes 17 places behind the point.
    return abs(float(one) - float(other)) <= max(abs(float(one)) * 1e-14, 1e-17)


def score_digits(words: Words, theirs: Reply, ours: Reply) -> bool:
    return words[0].removeprefix(b"B").startswith((b"Z", b"GEO")) and alike(words, read_as_floats(theirs), read_as_floats(ours))


def read_as_floats(reply: Reply) -> Reply:
    """The same reply, its decimals with the fewest digits that tell them from others."""
    kind, value = reply
    if kind in "$," and re.fullmatch(rb"-?\d+(\.\d+)?(e[-+]?\d+)?", value or b""):
        return kind, repr(float(value) + 0.0).encode()
    return (kind, [read_as_floats(part) for part in value]) if kind == "*" else reply


def script_errors(words: Words, theirs: Reply, ours: Reply) -> bool:
    if not words[0].startswith(b"EVAL") and words[:2] not in ([b"SCRIPT", b"LOAD"], [b"FUNCTION", b"LOAD"]) or not theirs[0] == ours[0] == "-":
        return False
    return theirs[1].split(" ", 1)[0] == ours[1].split(" ", 1)[0]


# After these both servers still hold the same.
SAME_DATA = {"digits of scores"}

def streams(words: Words, theirs: Reply, ours: Reply) -> bool:
    if words[0] == b"XSETID":
        return ours[0] == "-" and ours[1].endswith("top item") or theirs[0] == "-" and "entries_added" in theirs[1]
    return words[0] == b"XINFO" and theirs[0] == ours[0] or words[0] in (b"XADD", b"XTRIM") and b"~" in words


def databases(words: Words, _theirs: Reply, _ours: Reply) -> bool:
    return any(re.match(rb"DB\d+:", word) for word in words[1:])


DIFFERENCES: dict[str, Looks] = {
    "server information": server_facts,
    "options of later versions": later_versions,
    "malformed decimal numbers": numbers,
    "several errors in one command": two_mistakes,
    "digits of scores": score_digits,
    "bytes of a HyperLogLog": lambda _words, theirs, ours: "HYLL" in repr(theirs) and "HYLL" in repr(ours),
    "sums of decimals": sums,
    "cursors": cursors,
    "encodings": encodings,
    "streams": streams,
    "databases": databases,
    "script errors": script_errors,
}
