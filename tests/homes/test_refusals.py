"""Invalid requests get a clear error at once and change nothing. The presets with a home do what they promise."""

import pytest
import redis
from harness import Cluster, wait_converged, wait_until
from home_tables import EAST, HOME, REGIONS, WEST, call, create, error_code

pytestmark = pytest.mark.usefixtures("no_logged_errors")

# Longer than any client here waits, so a request that waited for its table's timeout would get no reply.
WAIT_MS = 600_000
ONE, OTHER = f"users:{HOME}:2", f"users:{EAST}:2"
SAME_PRIMARY = "^CROSSHOME .*have different primaries"


@pytest.fixture(scope="module", autouse=True)
def users(cluster: Cluster) -> None:
    """A table whose keys name their home. One region writes a key of each home."""
    create(cluster, "users", "--home", "segment(2)", "--ack-timeout-ms", str(WAIT_MS), "--wait-ms", str(WAIT_MS))
    for region in REGIONS:
        assert call(cluster, WEST, "SET", f"users:{region}:1", region)


@pytest.mark.parametrize(
    ("error", "words"),
    [
        ("'mars' is not a region", ["SET", "users:mars:1", "x"]),
        ("no home", ["SET", "users:", "x"]),
        (SAME_PRIMARY, ["MSET", ONE, "a", OTHER, "b"]),
        (SAME_PRIMARY, ["DEL", f"users:{HOME}:1", f"users:{EAST}:1"]),
        (SAME_PRIMARY, ["EVAL", f"return redis.call('SET', '{OTHER}', 1)", "1", f"users:{WEST}:2"]),
        ("^CROSSHOME .*flushes table", ["EVAL", "return redis.call('FLUSHALL')", "0"]),
        ("requires a key in a table with a home", ["WITH", "READ", "strong", "GET", "nowhere:1"]),
    ],
)
def test_a_command_without_a_single_primary_is_refused(cluster: Cluster, error: str, words: list[str]) -> None:
    before = wait_converged(cluster)
    with pytest.raises(redis.ResponseError, match=error):
        call(cluster, WEST, *words)
    assert wait_converged(cluster) == before


def test_a_transaction_across_homes_is_refused(cluster: Cluster) -> None:
    before = wait_converged(cluster)
    with cluster.redis(WEST, single_connection_client=True) as client:
        for words in ["MULTI"], ["SET", ONE, "a"], ["SET", OTHER, "b"]:
            client.execute_command(*words)
        with pytest.raises(redis.ResponseError, match=SAME_PRIMARY):
            client.execute_command("EXEC")
    assert wait_converged(cluster) == before


@pytest.mark.parametrize(
    ("error", "command"),
    [
        ("mars is not a region", "table create lost --home mars"),
        ("does not specify the home region", "table create lost --writers home"),
        ("cannot be used with", f"table create lost --home {HOME} --writers any"),
        ("strong needs a primary", "table create lost --writers any --read strong"),
        ("only a table with a home", "table create lost --writers any --failover auto"),
        ("mars is not a region", f"table create lost --home {HOME} --successors mars"),
        ("cannot be used with", f"table create lost --home {HOME} --failover manual --successors {WEST}"),
        ("unknown setting", f"table create lost --home {HOME} --failover soon"),
        ("mars is not a region", "home move users --to mars"),
        ("no table", f"home move lost --to {HOME}"),
        ("is reachable", f"home take users --from {HOME} --to {WEST}"),
        ("no table", f"home take lost --to {WEST}"),
        ("no stranded write has the id 9-9", "stranded replay 9-9"),
        ("mars", "rpo mars"),
    ],
)
def test_an_invalid_cli_command_changes_no_table(cluster: Cluster, error: str, command: str) -> None:
    before = cluster.json("table", "list", node=WEST)
    done = cluster.run(*command.split(), "--json", node=WEST)
    assert done.returncode != 0
    assert error in done.stderr
    assert cluster.json("table", "list", node=WEST) == before


def test_http_forwards_a_write_and_refuses_a_key_without_a_home(cluster: Cluster) -> None:
    status, body = cluster.http("POST", f"/v1/tables/users/records/{HOME}:hits/increment", {"by": 2}, node=WEST)
    assert status == 200, body
    assert call(cluster, HOME, "GET", f"users:{HOME}:hits") == "2"
    status, body = cluster.http("PUT", "/v1/tables/users/records/mars%3A1", {"value": "x"}, node=WEST)
    assert status == 400
    assert "'mars' is not a region" in body["detail"]


def test_the_home_region_preset_accepts_keys_of_every_region(cluster: Cluster) -> None:
    create(cluster, "riders", "--preset", "home-region")
    for region in REGIONS:
        assert call(cluster, WEST, "SET", f"riders:{region}:1", "x")


def test_the_partitioned_preset_keeps_records_at_home_until_the_placement_is_widened(cluster: Cluster) -> None:
    create(cluster, "citizens", "--preset", "partitioned", "--home", HOME)
    assert call(cluster, HOME, "SET", "citizens:1", "x")
    wait_until(lambda: error_code(cluster, WEST, "GET", "citizens:1") == "ELSEWHERE", f"{WEST} refuses the read")
    cluster.cli("table", "alter", "citizens", "--placement", "everywhere", node=HOME)
    wait_until(lambda: call(cluster, WEST, "GET", "citizens:1") == "x", f"{WEST} reads the record")


def test_the_synchronous_preset_shows_a_write_everywhere_at_once(cluster: Cluster) -> None:
    create(cluster, "ledgers", "--preset", "synchronous", "--home", HOME)
    call(cluster, WEST, "INCR", "ledgers:1")
    assert call(cluster, EAST, "GET", "ledgers:1") == "1"
