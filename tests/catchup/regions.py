"""Three regions with small journals, and what their clients have written."""

import random

from book import SHARED_COUNTERS, Book
from harness.pipeline import Pipeline
from harness.servers import MIB, Server, Servers, storage_sizes
from harness.waiting import TIMEOUT_S

SMALL_JOURNAL = {**storage_sizes(1, 1, 64), "journal_truncate": True, "journal_retain_bytes": MIB, "disk_reserve_bytes": 0}
# A key has 15 bytes.
VALUE_BYTES = 145


class Scene:
    def __init__(self, servers: Servers, seed: int) -> None:
        servers.create_dev_cluster()
        servers.set("storage", **SMALL_JOURNAL)
        self.servers, self.nodes, self.seed = servers, servers.nodes, seed
        self.start, self.wait_until = servers.start, servers.wait_until
        self.books: list[Book] = []
        # Each of these nodes has one alarm: its peers knew writes of its id that it lacked.
        self.reinitialized: list[Server] = []

    def join(self, region: str) -> Server:
        """The new node is not started."""
        node = self.servers.create(region, inviter=self.nodes[0])
        node.set("storage", **SMALL_JOURNAL)
        return node

    def book(self, node: Server, resets: bool = True, part: str = "") -> Book:
        self.books.append(Book(node, self.seed, resets, part))
        return self.books[-1]

    def start_with_writes(self, count: int, resets: bool = True) -> list[Book]:
        """Starts all regions, and waits until they have `count` writes of each."""
        self.start()
        books = [self.book(node, resets) for node in self.nodes]
        for book in books:
            book.write(count)
        self.assert_equal()
        return books

    def outgrow(self, *books: Book) -> None:
        """Writes until the journal of each book's node has dropped all that it has now, and more."""
        ends = {book: position(book.node) + MIB for book in books}

        def have_dropped() -> bool:
            left = [book for book in books if dropped(book.node) <= ends[book]]
            for book in left:
                book.write(1000)
            return not left

        self.wait_until(have_dropped, "the journals drop what an absent region lacks", 5 * TIMEOUT_S)

    def wait_for_writes(self, more: int = 600) -> None:
        """Waits until each background writer has got so many more replies."""
        wanted = {book: book.written + book.refused + more for book in self.books if book.thread}
        self.wait_until(lambda: all(book.written + book.refused >= wanted[book] for book in wanted), f"{more} more writes")

    def stop_writing(self) -> None:
        for book in self.books:
            book.stopping.set()
        for book in self.books:
            book.rest()

    def assert_equal(self, is_healthy: bool = True) -> None:
        """Stops the writers. All regions must converge, and have every key as it was written."""
        self.stop_writing()
        self.servers.wait_converged()
        for node in self.nodes:
            wrong = [key for book in self.books for key in book.wrong(node)]
            assert not wrong, f"{node} has {len(wrong)} wrong keys: {wrong[:4]}"
            self.assert_shared_counters(node)
        if is_healthy:
            self.assert_healthy()

    def assert_shared_counters(self, node: Server) -> None:
        """The counters that all regions increment are the sum of the acknowledged increments."""
        if any(key.startswith("shared:") for book in self.books for key in book.doubtful):
            return
        keys = [f"shared:{number}" for number in range(SHARED_COUNTERS)]
        wanted = [sum(book.shared[key] for book in self.books) for key in keys]
        found = [int(value or 0) for value in node.redis().mget(keys)]
        assert found == wanted, f"{node} counts {found} instead of {wanted}"

    def assert_healthy(self) -> None:
        for node in [node for node in self.nodes if node.process]:
            status = node.status()
            assert status["counters"]["alarms"] <= self.reinitialized.count(node), f"{node}: {status}"
            assert status["takes_writes"] and not status["trouble"], f"{node}: {status['trouble']}"
        assert not self.servers.logged_errors(), self.servers.logged_errors()


def write_records(node: Server, numbers: range) -> None:
    """Writes values that cannot be compressed."""
    with Pipeline(node.port) as pipeline:
        for at in range(0, len(numbers), 1000):
            pipeline.run([("SET", f"record:{number:08}", random.randbytes(VALUE_BYTES)) for number in numbers[at : at + 1000]])


def dropped(node: Server) -> int:
    return node.status()["journal"]["dropped_bytes"]


def position(node: Server) -> int:
    """How many bytes of journal the node has ever had."""
    status = node.status()
    return status["journal"]["dropped_bytes"] + status["journal_bytes"]


def entries(node: Server) -> int:
    """How many entries the node has executed or applied since it started."""
    counters = node.status()["counters"]
    return counters["entries_applied"] + counters["entries_decided"]


def entries_applied(node: Server) -> int:
    """How many entries of other nodes have come from their journals since the node started."""
    return node.status()["counters"]["entries_applied"]


def wire_bytes(node: Server) -> int:
    """The datagrams on the node's links since it started, in both directions."""
    return sum(peer["wire_received_bytes"] + peer["wire_sent_bytes"] for peer in node.status()["peers"])
