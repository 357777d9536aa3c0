"""Raw protocol messages get the replies that PostgreSQL gives, at the primary and through another region."""

import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest
from databases import Database
from harness import running_cluster

pytestmark = pytest.mark.short


def message(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!i", len(body) + 4) + body


def query(text: bytes) -> bytes:
    return message(b"Q", text + b"\0")


def parse(text: bytes, name: bytes = b"") -> bytes:
    return message(b"P", name + b"\0" + text + b"\0\0\0")


def bind(*values: bytes, statement: bytes = b"", portal: bytes = b"", form: int = 0) -> bytes:
    encoded = b"".join(struct.pack("!i", len(value)) + value for value in values)
    formats = struct.pack("!hh", 1, form)
    return message(b"B", portal + b"\0" + statement + b"\0" + formats + struct.pack("!h", len(values)) + encoded + formats)


def execute(portal: bytes = b"", rows: int = 0) -> bytes:
    return message(b"E", portal + b"\0" + struct.pack("!i", rows))


def run(text: bytes) -> bytes:
    return parse(text) + bind() + execute()


SYNC, FLUSH, COPY_DONE = message(b"S"), message(b"H"), message(b"c")
COPY, ROWS = b"COPY t FROM STDIN", message(b"d", b"1\n2") + message(b"d", b"3\n")
SERIES = b"SELECT generate_series(1, 4)"

EXCHANGES = {
    "empty queries": [query(b""), query(b" ; -- x"), run(b""), message(b"D", b"S\0"), SYNC, SYNC],
    "an error undoes its request": [run(b"INSERT INTO t VALUES (1)") * 2, FLUSH, run(b"SELECT 1"), query(SERIES), SYNC],
    "a commit inside a request": [run(b"BEGIN"), run(b"INSERT INTO t VALUES (1)"), run(b"COMMIT"), run(b"x"), SYNC],
    "a commit that fails": [query(b"INSERT INTO child VALUES (1)"), run(b"INSERT INTO child VALUES (1)"), SYNC],
    "a limit of rows": [parse(SERIES), bind(), execute(rows=2) * 4, SYNC, execute(), SYNC],
    "a portal in a block": [
        query(b"BEGIN"),
        parse(SERIES) + bind(portal=b"p") + execute(b"p", 1) + SYNC,
        query(b"MOVE p") + execute(b"p") + bind(portal=b"p") + SYNC,
        run(SERIES) + SYNC + run(b"COMMIT") + SYNC,
    ],
    "named statements": [
        (parse(b"SELECT $1 + 1", b"s") + message(b"D", b"Ss\0") + SYNC) * 2,
        bind(b"\0\0\0\7", statement=b"s", form=1) + message(b"D", b"P\0") + execute() + SYNC,
        bind(b"x", statement=b"s") + SYNC + bind(statement=b"s") + SYNC,
        message(b"C", b"Ss\0") * 2 + bind(b"1", statement=b"s") + SYNC,
    ],
    "two statements in one": [parse(b"SELECT 1; SELECT 2"), SYNC],
    "copy in a query": [query(COPY + b"; SELECT count(*) FROM t"), ROWS, FLUSH, COPY_DONE],
    "copy in a request": [run(COPY), SYNC, ROWS, COPY_DONE, SYNC, run(b"COPY t TO STDOUT"), SYNC],
    "copy that fails": [query(COPY), ROWS, message(b"f", b"no\0"), query(COPY), message(b"d", b"x\n"), ROWS, COPY_DONE],
    "reported settings": [
        query(b"SET application_name = a"),
        query(b"BEGIN; SELECT set_config('application_name', 'b', false)"),
        query(b"ROLLBACK"),
    ],
    "many pages": [query(b"SELECT repeat('x', 1000) FROM generate_series(1, 3000)")],
    "invalid text": [query(b"SELECT '\xff'"), parse(b"SELECT $1"), bind(b"\0"), SYNC],
    "malformed messages": [
        message(b"Q", b"SELECT 1"),
        parse(SERIES) + message(b"B", b"\0\0\0") + SYNC,
        message(b"D", b"x\0") + SYNC,
    ],
}


def received(stream) -> Iterator[tuple[bytes, bytes]]:
    while kind := stream.read(1):
        body = stream.read(struct.unpack("!i", stream.read(4))[0] - 4)
        if kind in b"EN":
            body = b" ".join(field for field in body.split(b"\0") if field[:1] in (b"V", b"C"))
        yield kind, body


@contextmanager
def connected(database: Database):
    """A socket, and the messages after its first `ReadyForQuery`."""
    with socket.create_connection(("127.0.0.1", database.port), timeout=120) as wire, wire.makefile("rb") as stream:
        wire.sendall(message(b"", b"\0\3\0\0" + f"user\0{database.user}\0database\0{database.name}\0\0".encode()))
        messages = received(stream)
        assert (b"Z", b"I") in messages
        yield wire, messages


def replies(database: Database, sent: bytes) -> list[tuple[bytes, bytes]]:
    """The messages until the server closes the connection."""
    with connected(database) as (wire, messages):
        wire.sendall(sent)
        return list(messages)


@pytest.fixture(scope="module")
def two_regions(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("c"), regions=["us-east", "us-west"]) as cluster:
        yield cluster


@pytest.fixture
def forwarded(two_regions, database_name) -> Iterator[Database]:
    with Database(two_regions.sql_port("us-east")).temporary(database_name) as database:
        yield replace(database, port=two_regions.sql_port("us-west"))


@pytest.mark.parametrize("server", ["database", "forwarded"])
def test_messages_get_the_replies_of_postgresql(request, reference, server):
    database = request.getfixturevalue(server)
    before = query(b"CREATE TABLE t (a int PRIMARY KEY); CREATE TABLE child (a int REFERENCES t INITIALLY DEFERRED)")
    after = query(b"SELECT a + 0 FROM t ORDER BY 1; DROP TABLE child, t") + message(b"X")
    for name, messages in EXCHANGES.items():
        sent = before + b"".join(messages) + after
        assert replies(database, sent) == replies(reference, sent), name


@pytest.mark.parametrize("sent", [message(b"?"), b"Q\x7f\0\0\0", b"Q\0\0\0\1"])
def test_a_broken_frame_closes_the_connection_and_rolls_back(database, sent):
    assert replies(database, query(b"BEGIN; CREATE TABLE t ()") + sent)[-1] == (b"E", b"VFATAL C08P01")
    with database.connect() as connection:
        connection.execute("CREATE TABLE t ()")


@pytest.mark.parametrize(("begin", "end"), [(run(b"BEGIN"), query(b"COMMIT")), (b"", SYNC)], ids=["block", "implicit"])
def test_a_request_that_loses_its_primary_between_messages_gets_40001(two_regions, forwarded, begin, end):
    with connected(forwarded) as (wire, messages):
        wire.sendall(begin + run(b"CREATE TABLE t ()") + FLUSH)
        assert (b"C", b"CREATE TABLE\0") in messages
        two_regions.fault("kill", "us-east")
        two_regions.fault("start", "us-east")
        wire.sendall(end + query(b"CREATE TABLE t ()") + message(b"X"))
        assert list(messages) == [(b"E", b"VERROR C40001"), (b"Z", b"I"), (b"C", b"CREATE TABLE\0"), (b"Z", b"I")]


def test_copy_and_read_only_cursors_are_local_reads(two_regions, forwarded):
    replies(forwarded, query(b"CREATE TABLE t AS SELECT 7") + message(b"X"))
    reads = [b"COPY t TO STDOUT", b"COPY (TABLE t) TO STDOUT", b"BEGIN READ ONLY", b"DECLARE c CURSOR FOR TABLE t", b"FETCH c"]
    two_regions.fault("cut", "us-west")
    found = replies(forwarded, query(b"SET lightcone.read = session") + b"".join(map(query, reads)) + message(b"X"))
    two_regions.fault("heal")
    assert [body for kind, body in found if kind in b"dDE"] == [b"7\n", b"7\n", b"\0\1\0\0\0\0017"]
