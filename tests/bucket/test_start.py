"""The checks at a node's start. A refused start leaves the prefix and its owner as they were."""

import http.server
import shutil
import threading
from collections.abc import Callable

import pytest
from harness import Node, wait_until
from nodes import SMALL, check, configure, fill, refusal
from seaweedfs import SeaweedFs


def test_wrong_settings_are_refused(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    node, right = new_node(), s3.settings(prefix)
    node.write_secret("wrong", "not-the-secret")
    wait_until(lambda: s3.request("PUT", f"/{prefix}-taken/photo", "x")[0] == 200, "the object is stored")
    for wrong, message in [
        ({"secret_access_key_file": "wrong"}, "access was denied; check the credentials"),
        ({"access_key_id": "nobody"}, "access was denied; check the credentials"),
        ({"url": "s3://absent/one"}, "the bucket does not exist"),
        ({"url": "s3://records"}, "must be s3://BUCKET/PREFIX"),
        ({"url": f"{right['url']}-taken"}, "the prefix is in use: it contains"),
        ({"clone_from": "s3://other/one"}, "must be in the same bucket"),
        ({"clone_from": right["url"]}, "must not overlap"),
        ({"clone_from": "s3://records/one"}, "is for a node that joins a cluster"),
    ]:
        configure(node, bucket={**right, **wrong})
        assert message in refusal(node)
    configure(node, bucket={"url": right["url"], "endpoint": s3.endpoint})
    assert "requires access_key_id" in refusal(node)
    assert s3.stored_bytes(prefix) == 0
    configure(node, bucket=right)
    node.start()


@pytest.mark.parametrize(
    ("create", "update", "message"),
    [(200, 200, "ignores If-None-Match"), (412, 200, "ignores If-Match"), (412, 412, "rejects a correct If-Match")],
)
def test_a_service_without_conditional_writes_is_refused(
    new_node: Callable[..., Node], s3: SeaweedFs, create: int, update: int, message: str
) -> None:
    written = set()

    class Careless(http.server.BaseHTTPRequestHandler):
        """An empty bucket that gives fixed answers to conditional writes of an existing object."""

        def answer(self, status: int, body: bytes = b"") -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.send_response(status)
            self.send_header("ETag", '"1"')
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self) -> None:
            self.answer(*((200, b"<ListBucketResult></ListBucketResult>") if "list-type" in self.path else (404,)))

        def do_PUT(self) -> None:
            is_new = self.path not in written
            written.add(self.path)
            self.answer(200 if is_new else update if "If-Match" in self.headers else create)

        def do_DELETE(self) -> None:
            self.answer(204)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Careless) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        node = new_node()
        configure(node, bucket={**s3.settings("one"), "endpoint": f"http://127.0.0.1:{server.server_port}"})
        try:
            assert f"does not support conditional writes: it {message}" in refusal(node)
        finally:
            server.shutdown()
    assert all("/probe-" in path for path in written)


def test_a_prefix_belongs_to_one_data_directory(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    owner, stranger, copy = new_node(), new_node(), new_node()
    for node in (owner, stranger, copy):
        configure(node, bucket=s3.settings(prefix), storage=SMALL)
    owner.start()
    fill(owner, 100)
    assert "the prefix is in use by node 1" in refusal(stranger)
    data = next(owner.directory.rglob("identity")).parent
    copied = copy.directory / data.relative_to(owner.directory)
    shutil.copytree(data, copied, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node.toml", "bucket-cache"))
    assert "is a copy of the one that owns the prefix" in refusal(copy)
    # The owner was not fenced: its flushes still succeed.
    fill(owner, 3000)
    owner.stop()
    owner.start()
    check(owner, range(0, 3000, 7))
    assert "is an outdated copy" in refusal(copy, "--only-copy")
    owner.stop()
    configure(owner)
    assert "keeps its records in a bucket" in refusal(owner)
    configure(owner, bucket=s3.settings(f"{prefix}-typo"))
    assert "the prefix is empty, but this data directory has stored its records in" in refusal(owner)
