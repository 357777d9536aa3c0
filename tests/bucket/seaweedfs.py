"""SeaweedFS as separate processes on loopback: a master, three volume servers, a filer and an S3 gateway."""

import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness import wait_until

KEY_ID, SECRET, BUCKET = "test-key", "test-secret", "records"
VOLUMES = ["volume-1", "volume-2", "volume-3"]
SERVERS = ["master", *VOLUMES, "filer", "s3"]


class SeaweedFs:
    """Uses twelve ports from `port` on. Every object has two copies."""

    def __init__(self, weed: str, directory: Path, port: int) -> None:
        self.weed, self.directory, self.port = weed, directory, port
        self.endpoint = f"http://127.0.0.1:{port + SERVERS.index('s3')}"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        identity = {"name": "test", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        self.secret_file = directory / "secret"
        self.secret_file.touch(mode=0o600)
        self.secret_file.write_text(SECRET)

    def arguments(self, name: str) -> list[str]:
        port = self.port + SERVERS.index(name)
        own = ["-ip.bind=127.0.0.1", f"-port={port}", f"-port.grpc={port + len(SERVERS)}"]
        if name == "s3":
            options = ["-port.iceberg=0", "-config=../s3.json", "-localSocket=s3.sock"]
            return ["s3", *own, f"-filer={self.address('filer')}", *options]
        own.append("-ip=127.0.0.1")
        if name == "master":
            options = ["-mdir=.", "-peers=none", "-telemetry=false", "-defaultReplication=001", "-volumeSizeLimitMB=256"]
            return ["master", *own, *options]
        own.append(f"-master={self.address('master')}")
        if name == "filer":
            return ["filer", *own, "-defaultStoreDir=.", "-localSocket=filer.sock"]
        return ["volume", *own, "-dir=.", "-max=100", "-minFreeSpace=0", "-preStopSeconds=0"]

    def address(self, name: str) -> str:
        """A server's address as SeaweedFS writes it, with its HTTP port and its gRPC port."""
        port = self.port + SERVERS.index(name)
        return f"127.0.0.1:{port}.{port + len(SERVERS)}"

    def start(self, name: str) -> None:
        (self.directory / name).mkdir(exist_ok=True)
        with (self.directory / f"{name}.log").open("a") as log:
            command = [self.weed, "-logtostderr", *self.arguments(name)]
            self.processes[name] = subprocess.Popen(command, cwd=self.directory / name, stdout=log, stderr=log)

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def start_all(self) -> None:
        for name in SERVERS:
            self.start(name)
        wait_until(lambda: self.request("PUT", "")[0] in (200, 409), "SeaweedFS creates a bucket", timeout_s=120)
        self.wait_ready()

    def wait_ready(self) -> None:
        wait_until(lambda: self.request("PUT", "/ready", "x" * 5000)[0] == 200, "SeaweedFS stores objects", timeout_s=120)

    def stop(self) -> None:
        for name in list(self.processes):
            self.kill(name)

    @contextmanager
    def outage(self) -> Iterator[None]:
        """The gateway takes connections, and answers nothing."""
        os.kill(self.processes["s3"].pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.processes["s3"].pid, signal.SIGCONT)

    def request(self, method: str, path: str, body: str | None = None, bucket: str = BUCKET) -> tuple[int, str]:
        command = ["curl", "-s", "-m", "10", "-w", "%{http_code}", "-X", method, "--noproxy", "*"]
        command += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY_ID}:{SECRET}"]
        command += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        command += [] if body is None else ["-H", "Content-Type: text/plain", "--data-binary", body]
        done = subprocess.run([*command, f"{self.endpoint}/{bucket}{path}"], capture_output=True, check=False)
        return int(done.stdout[-3:]), done.stdout[:-3].decode(errors="surrogateescape")

    def stored_bytes(self, prefix: str) -> int:
        status, listing = self.request("GET", f"?list-type=2&prefix={prefix}%2F")
        assert status == 200, listing
        return sum(map(int, re.findall(r"<Size>(\d+)</Size>", listing)))

    def objects(self, prefix: str) -> set[str]:
        status, listing = self.request("GET", f"?list-type=2&prefix={prefix.replace('/', '%2F')}%2F")
        assert status == 200, listing
        return set(re.findall(r"<Key>([^<]*[^/])</Key>", listing))

    def contents(self, prefix: str) -> dict[str, bytes]:
        replies = {name: self.request("GET", f"/{name}") for name in self.objects(prefix)}
        assert all(status in (200, 404) for status, _ in replies.values())
        return {name: body.encode(errors="surrogateescape") for name, (status, body) in replies.items() if status == 200}

    def settings(self, prefix: str) -> dict[str, Any]:
        """The section `[bucket]` of a node."""
        access = {"access_key_id": KEY_ID, "secret_access_key_file": str(self.secret_file)}
        return {"url": f"s3://{BUCKET}/{prefix}", "endpoint": self.endpoint, **access}
