"""Key files, and a reader of encrypted files that shares no code with Lightcone: it follows docs/formats/encryption.md."""

import base64
import ctypes
import ctypes.util
import hmac
import json
import secrets
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from harness import Node, wait_until

MAGIC = b"LCCRYPT\n"
OPENSSL = ctypes.CDLL(ctypes.util.find_library("crypto"))
OPENSSL.EVP_CIPHER_CTX_new.restype = OPENSSL.EVP_aes_256_gcm.restype = ctypes.c_void_p
SET_TAG = 0x11


class KeyFile:
    """A file with one new region key."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.keys = [secrets.token_hex(32)]
        self.section = section(provider="file", key_file=path)
        self.save()

    def save(self) -> None:
        """Replaces the file in one step, because a running node may read it at any time."""
        new = self.path.with_suffix(".new")
        new.touch(mode=0o600)
        new.write_text("".join(f"{key}\n" for key in self.keys))
        new.replace(self.path)


def section(**settings: object) -> str:
    return "\n[encryption]\n" + "".join(f"{name} = {json.dumps(str(value))}\n" for name, value in settings.items())


def set_section(node: Node, text: str) -> None:
    """Replaces `[encryption]`, which must be the last section."""
    node.config.write_text(node.config.read_text().partition("\n[encryption]")[0] + text)


def key_status(node: Node) -> Any:
    return json.loads(node.run("keys", "status", "--json").stdout)


def wait_encrypted(node: Node) -> None:
    def is_encrypted() -> bool:
        if (status := key_status(node))["state"] != "encrypted":
            # `wait_until` retries after this error, and reports the last one.
            raise OSError(status)
        return True

    wait_until(is_encrypted, "all data is under the current key", timeout_s=60)


def encrypted_bytes_of(data_dir: Path, key_file: Path) -> bytes:
    """The decrypted and decompressed content of all files of a data directory."""
    stored = json.loads((data_dir / "keys").read_text())
    wrapped = stored["wrapped"]
    region_keys = [bytes.fromhex(line) for line in key_file.read_text().split()]
    region_key = next(key for key in region_keys if derive(key, b"fingerprint")[:8].hex() == wrapped["key"])
    outer = b"".join(blocks(base64.b64decode(wrapped["ciphertext"]), [region_key]))
    outer = derive(outer, json.dumps(wrapped["context"], separators=(",", ":"), sort_keys=True).encode())
    joined = b"".join(blocks(base64.b64decode(stored["data_keys"]), [outer]))
    keys = [joined[at : at + 32] for at in range(0, len(joined), 32)]
    return b"\n".join(part for path in data_dir.rglob("*") for part in parts_of(path, keys))


def parts_of(path: Path, keys: Sequence[bytes]) -> Iterator[bytes]:
    try:
        data = path.read_bytes()
    except OSError:
        # A directory, or a file that the node has just removed.
        return
    yield data
    if data.startswith(b"LCJRNL\r\n"):
        yield from journal_entries(data, keys)
    elif data.startswith(MAGIC):
        for block in blocks(data, keys):
            yield (decompress(block[4:-1]) if path.suffix == ".run" and block[-1] == 1 else block)


def blocks(data: bytes, keys: Sequence[bytes]) -> Iterator[bytes]:
    at = 24
    # The last block is incomplete while the node writes the file.
    while (end := at + 20 + number(data[at : at + 4])) <= len(data):
        yield decrypt(keys, data[8:24], at, b"", data[at + 4 : end])
        at = end


def journal_entries(data: bytes, keys: Sequence[bytes]) -> Iterator[bytes]:
    at, first = 512, number(data[12:20])
    while (end := at + 19 + number(data[at + 4 : at + 8])) <= len(data) and data[at + 18]:
        if data[at + 18] & 0x7F == 3:
            yield decrypt(keys, data[at + 19 : at + 35], first + at - 512, data[at + 4 : at + 19], data[at + 35 : end])
        at = end


def decrypt(keys: Sequence[bytes], header: bytes, nonce: int, context: bytes, data: bytes) -> bytes:
    key, content, tag = (derive(keys[number(header[:4]) - 1], header), data[:-16], data[-16:])
    state, cipher = (ctypes.c_void_p(OPENSSL.EVP_CIPHER_CTX_new()), ctypes.c_void_p(OPENSSL.EVP_aes_256_gcm()))
    out, length = ctypes.create_string_buffer(len(data)), ctypes.byref(ctypes.c_int())
    OPENSSL.EVP_DecryptInit_ex(state, cipher, None, key, nonce.to_bytes(12, "little"))
    OPENSSL.EVP_DecryptUpdate(state, None, length, context, len(context))
    OPENSSL.EVP_DecryptUpdate(state, out, length, content, len(content))
    OPENSSL.EVP_CIPHER_CTX_ctrl(state, SET_TAG, 16, tag)
    is_authentic = OPENSSL.EVP_DecryptFinal_ex(state, out, length) == 1
    OPENSSL.EVP_CIPHER_CTX_free(state)
    assert is_authentic
    return out.raw[: len(content)]


def decompress(data: bytes) -> bytes:
    """One LZ4 block."""
    out, at = bytearray(), 0

    def length(nibble: int) -> int:
        nonlocal at
        total, has_more = nibble, nibble == 15
        while has_more:
            total, has_more, at = total + data[at], data[at] == 255, at + 1
        return total

    while True:
        token, at = data[at], at + 1
        literals = length(token >> 4)
        out += data[at : at + literals]
        at += literals
        if at == len(data):
            return bytes(out)
        distance, at = number(data[at : at + 2]), at + 2
        for _ in range(length(token & 15) + 4):
            out.append(out[-distance])


def derive(key: bytes, label: bytes) -> bytes:
    return hmac.digest(key, label, "sha256")


def number(data: bytes) -> int:
    return int.from_bytes(data, "little")
