"""psql, pgbench and node-postgres."""

import os
from pathlib import Path

import pytest

pytestmark = pytest.mark.short

APPLICATIONS = Path(__file__).parent / "applications"
SUMS = """
    SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
        (SELECT sum(bbalance) FROM pgbench_branches), sum(delta), count(*) FROM pgbench_history
"""


def test_psql_prints_the_same(compare):
    def run(server):
        output = server.run("psql", "-Xaq", "-v", "ON_ERROR_STOP=on", "-f", APPLICATIONS / "session.psql")
        assert server.name in server.run("psql", "-X", "-c", r"\l")
        assert server.user in server.run("psql", "-X", "-c", r"\du")
        return output

    assert "Referenced by:" in compare(run)


def test_pgbench_keeps_its_sums_equal_in_every_query_mode(database):
    database.run("pgbench", "--initialize", "--foreign-keys")
    for mode in ("simple", "extended", "prepared"):
        database.run("pgbench", "--no-vacuum", "--protocol", mode, "--client=8", "--transactions=10")
    with database.connect() as connection:
        *sums, count = connection.execute(SUMS).fetchone()
    assert (sums, count) == ([sums[0]] * 4, 240)
    assert "processed: 10/10" in database.run("pgbench", "--select-only")


def test_node_postgres(either):
    modules = Path(os.environ.get("LIGHTCONE_NODE_MODULES", Path(__file__).parents[2] / "target/node"))
    assert "pass 5" in either.run_client("node", APPLICATIONS / "node_postgres.mjs", cwd=modules)
