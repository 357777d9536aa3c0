"""Cached pages and live messages reach the other region, through two partitions and a crash of the home."""

import pytest
from cast import CACHES_AND_MESSAGES, Application
from performance import Performance


@pytest.mark.parametrize("application", CACHES_AND_MESSAGES, ids=str)
def test_a_library_keeps_its_promises(performance: Performance, application: Application) -> None:
    performance.assert_promises_kept(application)
