"""Locks have one owner and rate limits are exact, through two partitions and a crash of the home."""

import pytest
from cast import LOCKS_AND_LIMITS, Application
from performance import Performance


@pytest.mark.parametrize("application", LOCKS_AND_LIMITS, ids=str)
def test_a_library_keeps_its_promises(performance: Performance, application: Application) -> None:
    performance.assert_promises_kept(application)
