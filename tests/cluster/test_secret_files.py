"""A node reads its configuration and its secrets as editors save them and as Kubernetes mounts them."""

import subprocess

import pytest
import redis
from harness import Node


@pytest.mark.short
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_may_have_a_byte_order_mark_crlf_blank_lines_and_mode_0440(node: Node, encoding: str) -> None:
    def save(name: str, text: str) -> None:
        path = node.directory / name
        path.unlink(missing_ok=True)
        path.write_text(f"{text}\n\n\n", encoding=encoding, newline="\r\n")
        path.chmod(0o440)

    for path in [*node.directory.glob("*.pem"), *node.directory.glob("*.key")]:
        save(path.name, path.read_text())
    for name, text in [("password", "sesame"), ("token", "abc"), ("region", "ab" * 32), ("url", node.url)]:
        save(name, text)
    config = node.config.read_text().replace("[resp]\n", '[resp]\npassword_file = "password"\n') + '\ntoken_file = "token"\n'
    services = f"""
        [[webhooks]]
        name = "pager"
        url_file = "url"
        [archive]
        url = "s3://shop/archive"
        location = "us-east"
        endpoint = "{node.url}"
        access_key_id = "test"
        secret_access_key_file = "token"
        authority_file = "authority.pem"
        [encryption]
        provider = "transit"
        url = "{node.url}"
        key = "us"
        token_file = "token"
        authority_file = "authority.pem"
    """
    save("node.toml", config + services)
    checked = subprocess.run([node.program, "config", "check", node.config], capture_output=True, text=True, check=False)
    assert (checked.returncode, checked.stderr) == (0, "")
    save("node.toml", config + '[encryption]\nprovider = "file"\nkey_file = "region"')
    node.start()
    assert redis.Redis("127.0.0.1", node.port, password="sesame").set("key", "value")
    assert node.http("GET", "/v1/keys", {"Authorization": "Bearer abc"})[1]["provider"] == "file"
