"""Fixtures of the test of the first-cluster guide. `LIGHTCONE` names the program under test."""

import pytest

pytest.register_assert_rewrite("machines.machine")

from machines.namespaces import network  # noqa: F401
