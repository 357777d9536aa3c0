"""A network of a test's own, in which servers use the manual's fixed ports."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

UNSHARE = ["unshare", "--map-root-user", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
# The kernel ends all processes of a namespace with its first one, which lives until its input ends.
FIRST_PROCESS = "import sys; from machines.machine import set_up_loopback; set_up_loopback(); print(flush=True); sys.stdin.read()"


@pytest.fixture
def network() -> Iterator[list[str]]:
    """The prefix of a command that runs as root in new namespaces. All such commands end with the test."""
    if subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user may not create namespaces; run the test as root, or allow them")
    command, tests = [*UNSHARE, sys.executable, "-c", FIRST_PROCESS], Path(__file__).parents[1]
    with subprocess.Popen(command, cwd=tests, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as unshare:
        assert unshare.stdout.readline(), "the network was not set up"
        first = Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text().strip()
        yield ["nsenter", "--target", first, "--user", "--preserve-credentials", "--mount", "--net", "--pid"]
