"""Fixtures of the tests of presets and dials. Presets with a home are tested in tests/homes and tests/cluster."""

import pytest

pytest.register_assert_rewrite("background", "latencies", "operations")

from harness.fixtures import cluster, start_cluster  # noqa: F401
