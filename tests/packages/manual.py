"""The commands of the manual that the package tests run."""

import re
from pathlib import Path

START = Path(__file__).parents[2] / "docs/start"


def blocks(page: str, mark: str) -> list[str]:
    """The blocks of a page that are fenced as `sh MARK`."""
    found = re.findall(rf"^```sh {mark}\n(.*?)^```$", (START / page).read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"{page} has no block marked {mark}"
    return found
