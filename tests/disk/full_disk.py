"""Three regions, one of them on a small disk, and the writes that this one has acknowledged."""

import random
import shutil

import redis
from harness.servers import MIB, Server, Servers, storage_sizes
from harness.waiting import TIMEOUT_S
from small_disk import SmallDisk

DISK_MIB, RESERVE_MIB = 96, 16
VALUE_BYTES = 8192


class Scene:
    def __init__(self, servers: Servers, disk: SmallDisk) -> None:
        self.servers, self.disk, self.wait_until = servers, disk, servers.wait_until
        servers.create_dev_cluster()
        self.small, self.far, _ = servers.nodes
        # The nodes start empty: a data directory may not move from one disk to another.
        for node in servers.nodes:
            shutil.rmtree(node.data)
        servers.set("storage", **storage_sizes(1, 1, 1))
        self.small.launcher = disk.launcher
        self.small.settings["data_dir"] = str(disk.mount_point / "data")
        self.small.set("storage", disk_reserve_bytes=RESERVE_MIB * MIB, journal_truncate=True)
        servers.start()
        self.client = self.small.redis(socket_timeout=TIMEOUT_S)
        self.acknowledged: dict[str, str] = {}

    def write(self, key: str) -> str:
        """Writes a new random value on the small disk. Returns the error, or an empty string."""
        value = random.randbytes(VALUE_BYTES // 2).hex()
        try:
            self.client.set(key, value)
        except redis.RedisError as error:
            return str(error)
        self.acknowledged[key] = value
        return ""

    def write_all(self, prefix: str, mib: int) -> None:
        for number in range(mib * MIB // VALUE_BYTES):
            error = self.write(f"{prefix}{number}")
            assert not error, error

    def fill(self, prefix: str, count_max: int = 20_000) -> str:
        """Writes new keys until one is refused, and returns the error."""
        for number in range(count_max):
            if error := self.write(f"{prefix}{number}"):
                self.acknowledged.pop(f"{prefix}{number}", None)
                return error
        return ""

    def wait_for_writes(self) -> None:
        self.wait_until(lambda: not self.write("space again"), "writes resume by themselves")

    def wrong_keys(self, node: Server, prefix: str = "") -> list[str]:
        """The keys that do not have their acknowledged value at a node."""
        keys, client = [key for key in list(self.acknowledged) if key.startswith(prefix)], node.redis()
        found = [value for at in range(0, len(keys), 100) for value in client.mget(keys[at : at + 100])]
        return [key for key, value in zip(keys, found, strict=True) if value != self.acknowledged[key]]
