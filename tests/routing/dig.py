"""DNS queries with `dig`."""

import re
import subprocess
from dataclasses import dataclass

# The networks of the sample geo database that `lightcone dev --dns` writes.
NEW_YORK, BERLIN, TOKYO, SAO_PAULO = "192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "198.18.0.0/24"


@dataclass
class Response:
    status: str | None  # None if the server did not respond.
    flags: list[str]
    answers: list[str]
    ttl_s: int | None
    text: str


def dig(port: int, name: str, *options: str, subnet: str | None = None) -> Response:
    command = ["dig", "-r", "@127.0.0.1", "-p", str(port), "+tries=1", "+time=20", name, *options]
    command += [f"+subnet={subnet}"] if subnet else []
    text = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False).stdout
    status, flags = re.search(r"status: (\w+)", text), re.search(r";; flags:([^;]*);", text)
    section = text.partition(";; ANSWER SECTION:\n")[2].partition("\n\n")[0]
    records = [line.split(None, 4) for line in section.splitlines()]
    ttl_s = int(records[0][1]) if records else None
    return Response(status and status[1], flags[1].split() if flags else [], [it[4] for it in records], ttl_s, text)
