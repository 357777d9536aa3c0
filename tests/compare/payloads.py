"""Arguments for RESTORE: a payload of each plain type, and some that both servers must refuse."""


def with_footer(body: bytes, version: int = 9) -> bytes:
    """Appends the RDB version and the CRC-64."""
    body, crc = body + version.to_bytes(2, "little"), 0
    for byte in body:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return body + crc.to_bytes(8, "little")


PAYLOADS = [
    *map(with_footer, (b"\0\x03foo", b"\0\xc0\x07", b"\x01\x02\x01a\x01b", b"\x02\x01\x01a", b"\x04\x01\x01a\x011")),
    *map(with_footer, (b"\x05\x01\x01a" + bytes(8), b"\x01\0", b"\0\x30ab", b"\x63\0")),
    *(with_footer(b"\0\x01a")[:-1] + b"?", b"", b"foo"),
]
