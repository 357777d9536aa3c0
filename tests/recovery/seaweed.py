"""SeaweedFS as the S3 service of the manual: https://s3.example.org, on the loopback interface of the test's own network."""

import json
import subprocess
from pathlib import Path

from harness import wait_until

HOST = "s3.example.org"
KEY_ID, SECRET = "KEY_ID", "SECRET"


class Seaweed:
    def __init__(self, network: list[str], weed: str, directory: Path, buckets: list[str]) -> None:
        directory.mkdir()
        self.network, self.authority = network, directory / "ca.pem"
        new = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        leaf = ["-CA", "ca.pem", "-CAkey", "ca.key", "-addext", f"subjectAltName=DNS:{HOST}", "-addext", "basicConstraints=CA:FALSE"]
        for name, options in (("ca", []), ("s3", leaf)):
            files = ["-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem"]
            subprocess.run([*new, *files, *options], cwd=directory, capture_output=True, check=True)
        identity = {"name": "test", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        command = [*network, "env", "--chdir", directory, weed, "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"]
        command += ["-volume.max=100", "-master.volumeSizeLimitMB=64", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"]
        command += ["-s3", "-s3.ip.bind=127.0.0.1", "-s3.port=443", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]
        command += ["-s3.config=s3.json", "-s3.cert.file=s3.pem", "-s3.key.file=s3.key"]
        with (directory / "log").open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        self.buckets = buckets

    def wait_ready(self) -> None:
        for bucket in self.buckets:
            wait_until(lambda bucket=bucket: self.put(bucket) in ("200", "409"), f"SeaweedFS creates {bucket}", timeout_s=120)

    def put(self, bucket: str) -> str:
        """Creates a bucket, and returns the HTTP status."""
        command = ["curl", "-s", "-m", "10", "-o", "/dev/null", "-w", "%{http_code}", "-X", "PUT", "--noproxy", "*"]
        command += ["--cacert", str(self.authority), "--resolve", f"{HOST}:443:127.0.0.1"]
        command += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY_ID}:{SECRET}", f"https://{HOST}/{bucket}"]
        return subprocess.run([*self.network, *command], capture_output=True, text=True, check=False).stdout
