"""Jobs of Sidekiq. Its worker and its client are Ruby processes, which load `sidekiq_jobs.rb`."""

import os
import subprocess
import threading
from pathlib import Path

from duties import REGION, RESULT_S_MAX, URL, Duty, Result, fork_workers, queue_all
from part import PART
from redis import Redis

JOBS = str(Path(__file__).with_name("sidekiq_jobs.rb"))
ENVIRONMENT = {**os.environ, "REDIS_URL": URL, "BOOK": PART.book, "REGION": str(REGION)}


def put(duty: Duty) -> Result:
    with client_lock:
        print(duty.number, duty.due, duty.kind, file=client.stdin, flush=True)
        assert client.stdout.readline() == "queued\n"
    return lambda: int(Redis.from_url(URL, socket_timeout=None).blpop(f"result:{duty.number}", RESULT_S_MAX)[1])


if __name__ == "__main__":
    fork_workers(1, lambda: os.execvpe("sidekiq", ["sidekiq", "-r", JOBS, "-c", "8"], ENVIRONMENT))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    client = subprocess.Popen(["ruby", "-r", JOBS, "-e", "queue_all"], env=ENVIRONMENT, **pipes)
    client_lock = threading.Lock()
    queue_all(put)
