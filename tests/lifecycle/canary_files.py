"""Searching files for canaries."""

import ctypes
import ctypes.util
import functools
import os
import re
from collections.abc import Iterator
from pathlib import Path

from context import CANARY

PATTERN = re.compile(CANARY.pattern.encode())
ARCHIVE_MAGIC = b"LCARCH\r\n"
ZSTD = ctypes.CDLL(ctypes.util.find_library("zstd"))
ZSTD.ZSTD_decompress.restype = ctypes.c_ssize_t
# Far more than a seed writes.
UNPACKED = ctypes.create_string_buffer(16 << 20)


def canaries_in(*places: Path) -> Iterator[tuple[Path, str]]:
    """Each canary in the files, or below the directories, with its file."""
    for place in places:
        for path in walk(place):
            yield from ((path, canary.decode()) for canary in set(PATTERN.findall(content(path))))


def walk(place: Path) -> list[Path]:
    # `os.walk` skips a directory that a node removes meanwhile.
    return [place, *(Path(folder, name) for folder, _, names in os.walk(place) for name in names)]


def content(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            # The record store's journal is a sparse file of 64 MiB, of which only the start is written.
            data = file.read(max(os.fstat(file.fileno()).st_blocks * 512, 1 << 20))
    except OSError:
        # A directory, or a file that the node has just removed.
        return b""
    return data + unpacked(data) if data.startswith(ARCHIVE_MAGIC) else data


@functools.lru_cache(maxsize=10_000)
def unpacked(archive_object: bytes) -> bytes:
    """Follows docs/formats/archive.md. An object that is encrypted, or is still being written, gives nothing."""
    packed = archive_object[12:-32]
    length = ZSTD.ZSTD_decompress(UNPACKED, ctypes.c_size_t(len(UNPACKED)), packed, ctypes.c_size_t(len(packed)))
    return UNPACKED[: max(length, 0)]
