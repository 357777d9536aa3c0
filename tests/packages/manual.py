"""The commands of the manual that the package tests run."""

import re
from pathlib import Path

CHECKOUT = Path(__file__).parents[2]
START = CHECKOUT / "docs/start"


def blocks(page: str, mark: str) -> list[str]:
    """The blocks of a page that are fenced as `sh MARK`."""
    found = re.findall(rf"^```sh {mark}\n(.*?)^```$", (START / page).read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"{page} has no block marked {mark}"
    return found


def readme_examples() -> list[tuple[str, list[str]]]:
    """Each block that the README's reader pastes, and the lines that it must print."""
    example = re.compile(r"^```sh run pasted\n(.*?)^```$.*?^```text\n(.*?)^```$", re.MULTILINE | re.DOTALL)
    found = example.findall((CHECKOUT / "README.md").read_text())
    assert found, "the README has no examples"
    return [(commands, printed.splitlines()) for commands, printed in found]
