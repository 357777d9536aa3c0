"""Partitions the nodes in the tests' network namespace. Their links use UDP and their clients TCP, so it blocks all UDP.

It sends routing rules to the kernel as `ip rule` does, which a minimal system lacks. See rtnetlink(7) and linux/fib_rules.h.
"""

import os
import socket
import struct
from typing import Self

RTM_NEWRULE, RTM_DELRULE = 32, 33
NLM_F_REQUEST, NLM_F_ACK = 1, 4
FRA_PRIORITY, FRA_IP_PROTO = 6, 22
FR_ACT_TO_TBL, FR_ACT_UNREACHABLE = 1, 7
RT_TABLE_LOCAL = 255


def rule(priority: int, action: int, table: int = 0, protocol: int = 0) -> bytes:
    header = struct.pack("BxxxBxxBI", socket.AF_INET, table, action, 0)
    return header + struct.pack("HHI", 8, FRA_PRIORITY, priority) + struct.pack("HHBxxx", 5, FRA_IP_PROTO, protocol)


BLOCK_UDP = rule(0, FR_ACT_UNREACHABLE, protocol=socket.IPPROTO_UDP)


def send(kind: int, body: bytes) -> None:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(struct.pack("IHHII", 16 + len(body), kind, NLM_F_REQUEST | NLM_F_ACK, 0, 0) + body)
        (error,) = struct.unpack_from("i", kernel.recv(4096), 16)
    if error:
        raise OSError(-error, os.strerror(-error))


class Links:
    """The links between all nodes. As a context manager, it heals them at the end."""

    is_cut = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.heal()

    def cut(self) -> None:
        if not self.is_cut:
            # The rule for the loopback is the first one. Adding it again and deleting the old one moves it behind ours.
            loopback = rule(0, FR_ACT_TO_TBL, RT_TABLE_LOCAL)
            for kind, body in [(RTM_NEWRULE, BLOCK_UDP), (RTM_NEWRULE, loopback), (RTM_DELRULE, loopback)]:
                send(kind, body)
            self.is_cut = True

    def heal(self) -> None:
        if self.is_cut:
            send(RTM_DELRULE, BLOCK_UDP)
            self.is_cut = False
