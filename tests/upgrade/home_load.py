"""Increments of a counter in a table with a home, from every region, while nodes are upgraded."""

import subprocess
import threading
import time

from cluster import Node
from examination import Finding
from harness.waiting import TIMEOUT_S
from wire import Wire

KEY = "homed:count"
TABLE = ["homed", "--home", "eu-west", "--ack", "regions(2)"]


def has_homes(binary: str) -> bool:
    """Whether a release has tables with a home."""
    return subprocess.run([binary, "home", "--help"], capture_output=True, timeout=10, check=False).returncode == 0


class HomeWriter(threading.Thread):
    """Retries each increment with the same id until it is acknowledged, so that each must count exactly once."""

    def __init__(self, node: Node) -> None:
        super().__init__(daemon=True)
        self.node, self.wire = node, Wire(node.region.resp_port)
        self.may, self.turn, self.ending = threading.Event(), threading.Lock(), False
        self.replies: list[int] = []
        self.error = ""

    def run(self) -> None:
        while not self.ending:
            self.may.wait(0.2)
            with self.turn:
                if self.may.is_set() and not self.ending:
                    self.increment()
            time.sleep(0.01)

    def increment(self) -> bool:
        answer = self.wire.ask("WITH", "ID", f"{self.node.name}-{len(self.replies)}", "INCR", KEY)
        if isinstance(answer.reply, int):
            self.replies.append(answer.reply)
            return True
        self.error = str(answer.reply)
        return False


def examined(writers: list[HomeWriter]) -> list[Finding]:
    """Completes each resting writer's last increment, then expects the replies 1 to n, and n in every region."""
    for writer in writers:
        deadline = time.monotonic() + TIMEOUT_S
        while not writer.increment():
            if time.monotonic() > deadline:
                return [Finding("unhealthy", f"{writer.node.name} cannot write {KEY}: {writer.error}")]
            time.sleep(0.1)
    replies = sorted(reply for writer in writers for reply in writer.replies)
    findings = []
    if replies != list(range(1, len(replies) + 1)):
        wrong = next((place, reply) for place, reply in enumerate(replies, 1) if place != reply)
        findings.append(Finding("doubled", f"increment {wrong[0]} of {KEY} was answered {wrong[1]}"))
    for writer in writers:
        count = writer.wire.ask("GET", KEY).reply
        deadline = time.monotonic() + TIMEOUT_S
        while count != str(len(replies)) and time.monotonic() < deadline:
            time.sleep(0.1)
            count = writer.wire.ask("GET", KEY).reply
        if count != str(len(replies)):
            findings.append(Finding("lost", f"{KEY} is {count} in {writer.node.name} after {len(replies)} increments"))
    return findings
