"""A seed that begins as a single server. `cluster init` then converts its directory into the cluster's first node."""

import json
import select
import shlex
import subprocess

import redis
from context import Run
from model import ANCHOR, TAGS, Record


def write_and_kill(run: Run) -> None:
    """Runs `lightcone start`, and adds its writes to the model, so that every later step must keep them."""
    directory, port = run.cluster.next_node(ANCHOR)
    ports = ["--resp-port", port, "--http-port", port + 1, "--sql-port", port + 3]
    words = [str(word) for word in ("start", "--data", directory, "--region", ANCHOR, *ports, "--json")]
    run.shell.note(f"lightcone {shlex.join(words)} &")
    log = directory.with_suffix(".log")
    with (
        log.open("a") as errors,
        subprocess.Popen([run.cluster.program, *words], stdout=subprocess.PIPE, stderr=errors) as server,
    ):
        try:
            has_output = select.select([server.stdout], [], [], run.shell.timeout_s)[0]
            line = has_output and server.stdout.readline()
            assert line, f"the single server is not ready: {log.read_text()}"
            ready = json.loads(line)
            run.cluster.name = ready["cluster"]
            with redis.Redis.from_url(ready["redis"]["url"], socket_timeout=run.shell.timeout_s) as client:
                for key in (f"single:{tag}" for tag in TAGS):
                    client.incrby(key, 7)
                    run.model.records[key] = Record(("GET", key), "7")
        finally:
            run.shell.note("# SIGKILL to the single server")
            server.kill()
