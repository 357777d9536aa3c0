"""What each kind of application is promised, judged by its book. Programs of Python and of Node.js are judged alike."""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass
from itertools import combinations, pairwise

from book import REGIONS, Book, Note, origin
from faults import CUT_BETWEEN_CLIENTS, Outage

# Some libraries round the moment of a delayed job to a second.
ROUNDED_S = 1
# A job counts as late when it is done so long after it was due.
LATE_S = 5


@dataclass(frozen=True)
class Claim:
    """`is_final` says that no work is missing, and `is_safe` that nothing forbidden has happened."""

    is_final: bool
    is_safe: bool
    text: str

    @property
    def holds(self) -> bool:
        return self.is_final and self.is_safe


def jobs(book: Book, _outages: list[Outage], may_repeat: bool = False) -> Claim:
    """Every job is done once and not before it is due, failed jobs are tried again, and awaited results come."""
    done = Counter(note.number for note in book["done"])
    lost, twice = book.count - len(done), sum(times > 1 for times in done.values())
    late_s = {note.number: note.at - note.details["due"] for note in reversed(book["done"])}.values()
    early, late = sum(each < -ROUNDED_S for each in late_s), sum(each > LATE_S for each in late_s)
    kinds = Counter(note.details["kind"] for note in book["queued"])
    retried = len(book.first("failed").keys() & done.keys())
    answered = sum(note.details["result"] == note.number for note in book["answered"])
    shares = [sum(note.details["region"] == region for note in book["done"]) for region in REGIONS]
    return Claim(
        lost == 0 and kinds.total() == book.count and len(book["answered"]) == kinds["awaited"],
        (may_repeat or twice == 0) and early == 0 and retried == kinds["shaky"] and answered == kinds["awaited"] and all(shares),
        f"of {book.count} jobs {lost} are lost, {twice} done twice, {early} early and {late} more than {LATE_S} s late,"
        f" the latest by {max(late_s, default=0):.1f} s; the regions did {shares}; {kinds['later']} were delayed,"
        f" {retried} of {kinds['shaky']} failed and were tried again, {answered} of {kinds['awaited']} awaited results came,"
        f" {len(book.first('looked again'))} of them after a second look",
    )


def locks(book: Book, _outages: list[Outage]) -> Claim:
    """The times for which two owners had one lock never overlap. An abandoned lock runs out, and its owner cannot release the next one's."""
    ownerships: dict[int, list[tuple[float, float]]] = defaultdict(list)
    for note in book["owned"]:
        ownerships[note.details["lock_id"]].append((note.details["start"], note.details["end"]))
    met = sum(max(one[0], other[0]) < min(one[1], other[1]) for times in ownerships.values() for one, other in combinations(times, 2))
    ran_out = book["ran out"]
    stolen = sum(note.details["released"] for note in ran_out)
    return Claim(
        len(book["done"]) == book.count,
        met == stolen == 0 and len(ran_out) > 0,
        f"{len(book['done'])} of {book.count} turns with a lock are taken, {met} by two owners at once; {len(ran_out)} locks ran out,"
        f" and {stolen} former owners could still release theirs; {longest_wait(book)}",
    )


def limits(book: Book, _outages: list[Outage]) -> Claim:
    """Both regions together let exactly as many of a customer's requests pass as are allowed."""
    customers: dict[str, list[Note]] = defaultdict(list)
    for note in book["done"]:
        customers[note.details["customer"]].append(note)
    passed = {name: sum(note.details["passed"] for note in notes) for name, notes in customers.items()}
    allowed = {name: min(len(notes), notes[0].details["allowed"]) for name, notes in customers.items()}
    wrong = sum(passed[name] != allowed[name] for name in customers)
    return Claim(
        len(book["done"]) == book.count,
        wrong == 0 and sum(allowed.values()) < book.count,
        f"{len(book['done'])} of {book.count} requests are answered, {sum(passed.values())} pass and {sum(allowed.values())} are allowed;"
        f" {wrong} of {len(customers)} customers pass too often or too seldom; {longest_wait(book)}",
    )


def pages(book: Book, _outages: list[Outage]) -> Claim:
    """A cached page is in both regions at once."""
    wrong = sum(not note.details["is_same"] for note in book["done"])
    text = f"{len(book['done'])} of {book.count} pages come to the other region, {wrong} are read wrongly; {longest_wait(book)}"
    return Claim(len(book["done"]) == book.count, wrong == 0, text)


def published_messages(book: Book, outages: list[Outage]) -> Claim:
    """Only a cut between the speaker and the listener may lose a published message."""
    return messages(book, [outage for outage in outages if outage.fault == CUT_BETWEEN_CLIENTS])


def stored_messages(book: Book, _outages: list[Outage]) -> Claim:
    """Messages that are kept in records are writes, so no fault may lose one."""
    return messages(book, [])


def messages(book: Book, excuses: list[Outage]) -> Claim:
    """The listener of each region hears each speaker's messages at most once and in order."""
    excused = {number for cut in excuses for number in cut.operations}
    lost = unexcused = twice = disordered = 0
    for listener in REGIONS:
        heard = [note.number for note in book["heard"] if note.details["region"] == listener]
        missing = set(range(book.count)) - set(heard)
        lost += len(missing)
        unexcused += sum(origin(number) == listener or number not in excused for number in missing)
        twice += len(heard) - len(set(heard))
        for speaker in REGIONS:
            disordered += sum(one > later for one, later in pairwise(number for number in heard if origin(number) == speaker))
    return Claim(
        unexcused == 0,
        twice == disordered == 0,
        f"of {book.count} messages to both regions {lost} are lost, {unexcused} of them where no cut allows it,"
        f" {twice} come twice and {disordered} out of order; {longest_wait(book)}",
    )


def work_around_faults(book: Book, outages: list[Outage]) -> Claim:
    """Both regions finished operations in every calm, and had operations under way during every fault."""
    starts, ends = [0, *(outage.end for outage in outages)], [*(outage.ordered for outage in outages), math.inf]
    calms = [book.within(start, end) for start, end in zip(starts, ends, strict=True)]
    faults = [book.under_way(outage.start, outage.end) for outage in outages]
    text = f"both regions work: {[sum(each) for each in faults]} operations across the faults, {[sum(each) for each in calms]} around them"
    return Claim(True, all(all(each) for each in [*calms, *faults]), text)


def longest_wait(book: Book) -> str:
    return f"the longest wait is {max(book.waits_s(), default=0):.1f} s"
