"""The journal of a stopped region is corrupted. Its records include all entries, so it starts, and a region that lacks the corrupt entries gets
records in its place."""

import subprocess
from pathlib import Path
from typing import Any

from corrupt_block import AP, EU, filled
from corrupt_record import scrape
from regions import status


def corrupt_journal(run: Any) -> None:
    """One of three regions is away, another one's journal is corrupted while it is stopped, and the third is stopped: the first gets all from the second."""
    scene, books, (us, eu, ap) = filled(run.scene("corrupt-journal"), 1000)
    ap.stop()
    for book in books:
        if book.node is not ap:
            book.write(1000)
    scene.wait(lambda: status(us)["digest"] == status(eu)["digest"], "the other two are equal")
    us.stop()
    eu.stop()
    files = spoil(eu)
    scene.start(eu)
    told = status(eu)
    errors = told["disk"]["journal_read_errors"]
    scene.hold(errors >= files, f"{EU} starts with a journal that is corrupt in {errors} places")
    scene.hold("cannot read a part of its journal" in told["trouble"], f"{EU} says: {told['trouble']}")
    scene.hold(scrape(eu)["lightcone_journal_read_errors_total"] == errors, "metrics say so")
    scene.wait(lambda: any("a part of the journal" in line for line in eu.complaints()), "the log tells of it")
    scene.start(ap)
    scene.wait(lambda: status(ap)["digest"] == status(eu)["digest"], f"{AP} gets all from it")
    for book in books:
        if book.node is not us:
            book.write(200)
    scene.start(us)
    scene.ends_equal("after the journal was corrupted", quietly=False)
    eu.stop()
    control_plane = next(Path(eu.data).glob("raft-*.journal"))
    flip(control_plane, 540)
    words = [eu.binary, "server", "--config", str(eu.home / "node.toml")]
    refused = subprocess.run(words, capture_output=True, text=True, timeout=30, check=False)
    told = refused.stderr.strip().splitlines()[-1]
    scene.hold(refused.returncode != 0 and "reinitialize-node" in told, f"of the control plane's log there is no copy: {told}")
    scene.end()


def spoil(node: Any) -> int:
    """The first record of each segment, and of the oldest its header and half a block further on; gives in how many files."""
    segments = sorted(Path(node.data).glob("[0-9]*.journal"))
    for number, path in enumerate(segments):
        flip(path, 540)
        if number == 0:
            flip(path, 5)
            flip(path, 60_000)
    return len(segments)


def flip(path: Path, offset: int) -> None:
    content = bytearray(path.read_bytes())
    content[offset] ^= 0x20
    path.write_bytes(bytes(content))
