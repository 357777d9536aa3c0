"""Syntax trees count against the memory limit that a node's statements share."""

import pytest
from sessions import US, failure, serve_sql, value

# It has no plan, so only its tree takes memory: about 10 MiB.
LARGE = "LOCK t" + ", t" * 40_000


@pytest.mark.short
def test_the_trees_of_all_sessions_share_the_limit(nodes):
    server = serve_sql(node := nodes.init(US), f"memory_bytes_max = {16 << 20}")
    node.start()
    with server.connect() as holder, server.connect() as other:
        assert not holder.pgconn.prepare(b"large", LARGE.encode()).error_message
        assert failure(other, LARGE) == "53200"
        assert value(other, "SELECT 1") == 1
        holder.execute("DEALLOCATE large")
        assert [failure(other, LARGE) for _ in range(3)] == ["25P01"] * 3
        assert failure(other, "SELECT ('numeric(1' || repeat(',1', 100000) || ')')::regtype") == "54000"
