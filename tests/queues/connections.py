"""Clients of a region: usual ones, and one whose command is left waiting."""

import socket
import struct

import redis
from polling import TIMEOUT_S, comes
from three_regions import ThreeRegions

# The database whose table has a home.
HOMED = 1


def client(world: ThreeRegions, region: str, database: int = 0) -> redis.Redis:
    return redis.Redis(port=world.endpoints[region].region.resp_port, db=database, decode_responses=True, socket_timeout=TIMEOUT_S)


class Waiter:
    """A client that has sent a command, and is blocked by it."""

    def __init__(self, world: ThreeRegions, region: str, command: str, database: int = 0) -> None:
        observer = client(world, region)
        before = observer.info()["blocked_clients"]
        self.socket = socket.create_connection(("127.0.0.1", world.endpoints[region].region.resp_port), TIMEOUT_S)
        self.ask(f"SELECT {database}")
        self.id = int(self.ask("CLIENT ID")[1:])
        self.socket.sendall(f"{command}\r\n".encode())
        if not comes(lambda: observer.info()["blocked_clients"] > before):
            raise RuntimeError(f"{command} does not wait")

    def ask(self, command: str) -> str:
        self.socket.sendall(f"{command}\r\n".encode())
        return self.reply()

    def reply(self) -> str:
        """The last line of a short reply."""
        return self.socket.recv(4096).decode().splitlines()[-1]

    def hang_up(self, resets: bool) -> None:
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
        self.socket.close()
