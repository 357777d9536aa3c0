"""The faults that every application goes through, in their order."""

from dataclasses import dataclass

# The home has a round trip of 84 ms to the first region, and of 234 ms to the last.
WEST, HOME, EAST = "us-east", "eu-west", "ap-northeast"
# The options of a cluster with the default settings. Its first region is the home of all keys.
DEFAULTS = {"regions": (HOME, WEST, EAST), "keys": "consistent"}
# No client is at the home, because clients of a killed region lose their server, as they would with Redis.
CLIENTS = [WEST, EAST]
# A fault is watched for so long, and a cut then ends. Links give up after 4 s of silence; a shorter cut would only delay what they carry.
FAULT_S = 5.0


@dataclass(frozen=True)
class Fault:
    """`words` are the arguments of `lightcone fault`."""

    words: tuple[str, ...]

    @property
    def is_cut(self) -> bool:
        return self.words[0] == "cut"

    def __str__(self) -> str:
        return " ".join(self.words)


@dataclass(frozen=True)
class Outage:
    """A fault as it happened, in Unix time. The fault was certainly in force from `start` to `end`."""

    fault: Fault
    ordered: float
    start: float
    end: float
    # The numbers of the operations that were allowed to begin just before the fault and during it.
    operations: range


CUT_FROM_HOME = Fault(("cut", WEST, HOME))
CUT_BETWEEN_CLIENTS = Fault(("cut", *CLIENTS))
KILL = Fault(("kill", HOME))
RETURN = Fault(("start", HOME))
FAULTS = [CUT_FROM_HOME, CUT_BETWEEN_CLIENTS, KILL, RETURN]
