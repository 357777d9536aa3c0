"""A process may have only so many files and sockets open: too many clients, or other programs, never stop a node."""

import resource
import socket
import time
from typing import Any

import redis
from cluster import Node
from polling import TIMEOUT_S

FEW = 320
VALUE = "v" * 4000


def limited(node: Node, open_files: int) -> None:
    """From its next start on the node may have no more files open than this."""
    script = node.home / "few-files"
    script.write_text(f'#!/bin/sh\nulimit -n {open_files}\nexec {node.binary} "$@"\n')
    script.chmod(0o755)
    node.binary = str(script)


def more_clients_than_files(scene: Any) -> None:
    """More idle clients come than the process may have sockets: some are told so, and everything else goes on."""
    node: Node = scene.small
    # Earlier scenarios leave a varying amount of data behind, and this one must not run out of disk space.
    scene.disk.grow(256)
    node.stop()
    usual = node.binary
    limited(node, FEW)
    scene.start(node)
    node.binary = usual
    writer = client(node)
    writer.set("before", "all of them")
    idle = [socket.create_connection(("127.0.0.1", node.region.resp_port), timeout=TIMEOUT_S) for _ in range(FEW)]
    told = [answer(one) for one in idle]
    refused = [text for text in told if "max number of clients" in text]
    served = told.count("+PONG\r\n")
    scene.hold(served > FEW / 4 and served + len(refused) == FEW, f"{served} clients are served, {len(refused)} are told that they are too many")
    counted = node.region.status()["pressure"]["clients_refused"]
    scene.hold(counted >= len(refused) > 0, f"status has counted {counted}")
    maximum = int(writer.config_get("maxclients")["maxclients"])
    scene.hold(maximum == served + 1, f"CONFIG GET maxclients says how many there may be: {maximum}")
    # Many times the journal needs another file, and the record store too.
    errors = [error for number in range(3000) if (error := write(writer, f"among many{number % 300}"))]
    scene.hold(errors == [], f"writes go on beside them: {errors[:1]}")
    scene.hold(node.region.status()["takes_writes"], "and operators come in")
    for one in idle:
        one.close()
    scene.wait(lambda: client(node).ping(), "with free descriptors again, others are served")


def a_system_without_descriptors(scene: Any) -> None:
    """For a while not a single file can be opened: writes wait or are refused, and go on by themselves."""
    node: Node = scene.small
    pid, writer = node.process.pid, client(node)
    # Puts the row into memory. A read from the record store would wait for a descriptor instead of failing.
    writer.set("no descriptor", VALUE)
    usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    # What is open stays open.
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (5, usual[1]))
    told, deadline = [], time.monotonic() + TIMEOUT_S
    while not told and time.monotonic() < deadline:
        if error := write(writer, "no descriptor"):
            told.append(error)
    time.sleep(3)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)
    scene.hold(bool(told) and told[0].startswith("UNAVAILABLE"), f"a write that needs another file is told why: {told[:1]}")
    scene.wait(lambda: not write(client(node), "after all"), "writes go on by themselves")
    # The record store tries again on its own, a moment after the journal.
    scene.wait(lambda: node.region.status()["trouble"] == "", "and nothing troubles the node")
    others = [node.region.status()["digest"] for node in scene.cluster.nodes]
    scene.wait(lambda: len({node.region.status()["digest"] for node in scene.cluster.nodes}) == 1, f"both regions are equal {others}")


def client(node: Node) -> redis.Redis:
    return redis.Redis(port=node.region.resp_port, decode_responses=True, socket_timeout=TIMEOUT_S, retry=None)


def write(writer: redis.Redis, key: str) -> str:
    """What a write was told instead of OK."""
    try:
        writer.set(key, VALUE)
    except redis.RedisError as error:
        return str(error)
    return ""


def answer(one: socket.socket) -> str:
    try:
        one.sendall(b"PING\r\n")
        return one.recv(200).decode()
    except OSError as error:
        return str(error)
