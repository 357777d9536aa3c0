"""Small limits for a node's memory, so that a queue without a bound shows soon."""

from harness.servers import MIB, Servers, storage_sizes
from harness.waiting import TIMEOUT_S

BUFFERS_MIB, REPLY_MIB, QUEUE_MIB, PENDING_MIB = 64, 16, 16, 16
CLIENTS_MAX = 1_100
# For the allocator and the stacks: far more than was measured, and far less than a leak would take.
SLACK_MIB = 100


def set_limits(servers: Servers) -> None:
    # No client is closed for being slow, so no result depends on how soon a client is served.
    stall_timeout_ms = 3_600_000
    servers.set("resp", clients_max=CLIENTS_MAX, buffers_bytes_max=BUFFERS_MIB * MIB, request_bytes_max=16 * MIB)
    servers.set("resp", stall_timeout_ms=stall_timeout_ms)
    servers.set("http", bodies_bytes_max=32 * MIB, stall_timeout_ms=stall_timeout_ms)
    servers.set("limits", reply_bytes_max=REPLY_MIB * MIB)
    servers.set("link", queue_bytes_max=QUEUE_MIB * MIB, unread_bytes_max=QUEUE_MIB * MIB)
    servers.set("storage", **storage_sizes(16, 16, 16), journal_tail_bytes=4 * MIB)
    servers.set("storage", journal_pending_bytes_max=PENDING_MIB * MIB, journal_wait_ms=TIMEOUT_S * 1000)
