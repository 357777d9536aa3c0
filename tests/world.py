"""A region's name and ports, for the suite `crash`."""

import json
import urllib.request
from dataclasses import dataclass
from typing import Any

from polling import TIMEOUT_S


@dataclass(frozen=True)
class Region:
    """One region, as its clients see it."""

    name: str
    resp_port: int
    http_port: int

    def status(self) -> dict[str, Any]:
        """What the node says about itself."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/status", timeout=TIMEOUT_S) as answer:
            return json.load(answer)
