"""Lines of several clients, played to both servers; the first of them whose replies are not alike."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import groupby

from known import SAME_DATA, known
from likeness import alike, kind_of
from servers import Line, Servers
from wire import Reply, Wire, Words, quoted, shown


@dataclass(frozen=True)
class Difference:
    """Replies to one command that do not say the same."""

    # Lines played until then, this one among them.
    lines: int
    words: Words
    theirs: Reply
    ours: Reply
    # The name that docs/reference/commands.md has for it, if it has one.
    name: str | None
    # The servers may hold other data from here on.
    parts_data: bool

    @property
    def sign(self) -> tuple[str, str, str]:
        """Equal for differences that have one reason, most of the time."""
        return self.words[0].decode("latin1").upper(), kind_of(self.theirs), kind_of(self.ours)

    def told(self) -> str:
        return f"{line_shown(('', self.words))}: Redis says {shown(self.theirs)[:300]}, Lightcone {shown(self.ours)[:300]}"


class Stage:
    """Both servers, empty at the beginning of each play."""

    def __init__(self, servers: Servers) -> None:
        self.ports = (servers.redis_port, servers.port)
        self.pool = ThreadPoolExecutor(2)
        wire = Wire(servers.redis_port, 2)
        infos = [info[1] for info in wire.ask([b"COMMAND"])[1]]
        self.reads = {info[0][1].upper() for info in infos if ("+", "readonly") in info[2][1]}
        wire.close()

    def play(self, lines: list[Line], protocol: int) -> list[Difference]:
        """The differences until data may have parted, which is the last one then."""
        theirs, ours = self.pool.map(lambda port: played(port, lines, protocol), self.ports)
        found: list[Difference] = []
        queues: dict[str, list[Words]] = {}
        for at, ((client, words), reply, other) in enumerate(zip(lines, theirs, ours, strict=True), 1):
            queue = queues.setdefault(client, [])
            name = words[0].upper()
            if reply == other == ("+", "QUEUED"):
                queue.append(words)
                continue
            asked = [(words, reply, other)]
            if name == b"EXEC" and reply[0] == other[0] == "*" and len(reply[1]) == len(other[1]) == len(queue):
                asked = list(zip(queue, reply[1], other[1], strict=True))
            if name in (b"EXEC", b"DISCARD", b"RESET"):
                queue.clear()
            for one in asked:
                if not alike(*one):
                    found.append(self.difference(at, name, *one))
                    # The rest of a transaction runs on different data, too.
                    if found[-1].parts_data:
                        return found
        return found

    def difference(self, at: int, name: bytes, words: Words, theirs: Reply, ours: Reply) -> Difference:
        documented = known(words, theirs, ours)
        parts_data = documented not in SAME_DATA and self.parts_data(name, words, theirs, ours)
        return Difference(at, words, theirs, ours, documented, parts_data)

    def parts_data(self, name: bytes, words: Words, theirs: Reply, ours: Reply) -> bool:
        refused = theirs[0] == ours[0] == "-" and name != b"EXEC"
        # One of them goes on with a queue that the other has given up.
        queued = ("+", "QUEUED") in (theirs, ours)
        return queued or not refused and words[0].upper() not in self.reads | HARMLESS


def played(port: int, lines: list[Line], protocol: int) -> list[Reply]:
    """What one server answers; lines of the same client that stand together are sent together."""
    wires: dict[str, Wire] = {}
    replies: list[Reply] = []
    first = Wire(port, 2)
    # Scripts stay after FLUSHALL, and servers whose data parted in an earlier play may know different ones.
    for words in ([b"FLUSHALL"], [b"SCRIPT", b"FLUSH"], [b"FUNCTION", b"FLUSH"]):
        first.ask(words)
    first.close()
    for client, group in groupby(lines, key=lambda line: line[0]):
        commands = [words for _, words in group]
        if client == "sleep":
            time.sleep(sum(int(words[0]) for words in commands) / 1000)
            replies += [("+", "")] * len(commands)
            continue
        wire = wires.get(client) or wires.setdefault(client, Wire(port, protocol))
        answers = answered(wire, commands)
        replies += answers
        if answers[-1][0] == "!":
            wires.pop(client).close()
    for wire in wires.values():
        wire.close()
    return replies


def answered(wire: Wire, commands: list[Words]) -> list[Reply]:
    """A reply for each command; those after the end of the connection say so."""
    answers: list[Reply] = []
    try:
        wire.send(commands)
        for _ in commands:
            answers.append(wire.read())
    except TimeoutError as error:
        raise TimeoutError(f"no answer to {commands[len(answers)]!r:.300}") from error
    except (EOFError, ConnectionError):
        answers += [("!", "the connection ended")] * (len(commands) - len(answers))
    return answers


def line_shown(line: Line) -> str:
    client, words = line
    plain = lambda word: word.decode() if word.isascii() and word.isalnum() else quoted(word)
    return " ".join([client, *map(plain, words)]).strip()


# They tell of the server or of the connection, and change nothing that others read.
HARMLESS = {b"COMMAND", b"CONFIG", b"INFO", b"TIME", b"CLIENT", b"PING", b"ECHO"}
