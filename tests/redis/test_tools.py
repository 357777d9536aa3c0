"""Programs that were written for Redis: the Prometheus exporter, redis-cli's key scans, and Sidekiq."""

import re
import subprocess
import urllib.request
from pathlib import Path

import redis
from harness import Node, wait_until


def scraped(port: int, listen_port: int) -> dict[str, float]:
    """The samples that the exporter reports for the server on `port`."""
    command = ["prometheus-redis-exporter", f"-redis.addr=redis://127.0.0.1:{port}", "-check-keys=db3=jobs"]
    command += [f"-web.listen-address=127.0.0.1:{listen_port}", "-redis-only-metrics"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as exporter:
        try:
            url = f"http://127.0.0.1:{listen_port}/metrics"
            text = wait_until(lambda: urllib.request.urlopen(url, timeout=30).read().decode(), "the exporter starts")
        finally:
            exporter.terminate()
        assert "level=error" not in exporter.communicate()[1]
    samples = (line.rpartition(" ") for line in text.splitlines() if not line.startswith("#"))
    return {name: float(value) for name, _, value in samples}


def test_the_prometheus_exporter(server: Node, reference: redis.Redis) -> None:
    samples = []
    for client in (server.redis(), reference):
        client.config_set("slowlog-log-slower-than", 0)
        for line in ("SET a 1 EX 1000", "GET a", "GET", "INCR n", "SELECT 3", "RPUSH jobs 1 2", "GET jobs"):
            client.pipeline(transaction=False).execute_command(*line.split()).execute(raise_on_error=False)
        samples.append(scraped(client.get_connection_kwargs()["port"], server.port + 100))
    ours, theirs = samples
    equal = ["up", 'db_keys{db="db0"}', 'db_keys{db="db3"}', 'db_keys_expiring{db="db0"}', 'commands_total{cmd="get"}']
    equal += ['commands_rejected_calls_total{cmd="get"}', 'commands_failed_calls_total{cmd="get"}']
    equal += ['errors_total{err="WRONGTYPE"}', 'key_size{db="db3",key="jobs"}']
    assert {name: ours.get(f"redis_{name}") for name in equal} == {name: theirs[f"redis_{name}"] for name in equal}
    for name in ("slowlog_length", "slowlog_last_id", "memory_used_bytes", 'commands_duration_seconds_total{cmd="set"}'):
        assert ours[f"redis_{name}"] > 0, name
    print(*(len({name.partition("{")[0] for name in one}) for one in samples), "metrics of Lightcone and of Redis")


def test_redis_cli_finds_the_largest_keys(server: Node) -> None:
    client = server.redis()
    client.mset({"small": "x", "large": "x" * 100_000})
    client.rpush("list", *["y" * 100] * 1000)

    def scan(option: str) -> str:
        return subprocess.run(["redis-cli", "-p", str(server.port), option], capture_output=True, text=True, check=True).stdout

    sizes = dict(re.findall(r"Biggest +\w+ found '\"(\w+)\"' has (\d+) bytes", scan("--memkeys")))
    assert set(sizes) == {"large", "list"} and all(100_000 < int(size) < 200_000 for size in sizes.values())
    assert "has 1000 items" in scan("--bigkeys")
    assert client.memory_stats()["total.allocated"] > 1 << 20


JOBS = """
require "sidekiq"
require "sidekiq/api"
Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.2

class Count
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(number)
    raise "the first attempt fails" if number == 0 && Sidekiq.redis { |redis| redis.incr("attempts") } == 1
    Sidekiq.redis { |redis| redis.rpush("done", number) }
  end
end
"""


def test_sidekiq_runs_queued_scheduled_and_failing_jobs(server: Node, tmp_path: Path) -> None:
    (tmp_path / "jobs.rb").write_text(JOBS)
    options = {"cwd": tmp_path, "env": {"PATH": "/usr/bin:/bin", "REDIS_URL": f"redis://127.0.0.1:{server.port}/2"}}

    def ruby(code: str) -> str:
        return subprocess.run(["ruby", "-r./jobs", "-e", code], stdout=subprocess.PIPE, text=True, check=True, **options).stdout

    ruby("100.times { |number| Count.perform_async(number) }; Count.perform_in(1, 100)")
    client = redis.Redis(host="127.0.0.1", port=server.port, db=2)
    with subprocess.Popen(["sidekiq", "-r", "./jobs.rb", "-c", "5"], stdout=subprocess.DEVNULL, **options) as worker:
        try:
            wait_until(lambda: client.llen("done") >= 101, "all jobs are done", timeout_s=90)
            assert ruby("print Sidekiq::ProcessSet.new.size") == "1"
        finally:
            worker.terminate()
    assert sorted(map(int, client.lrange("done", 0, -1))) == list(range(101))
    assert ruby("s = Sidekiq::Stats.new; print [s.processed, s.failed, s.enqueued, s.retry_size]") == "[102, 1, 0, 0]"
