"""Measures the delays of all libraries at once. Run it by name, with `-s`."""

import pytest
from cast import CACHES_AND_MESSAGES, JOB_QUEUES, LOCKS_AND_LIMITS, Application
from performance import Performance

OPERATIONS = 1000


@pytest.mark.parametrize("application", [*JOB_QUEUES, *LOCKS_AND_LIMITS, *CACHES_AND_MESSAGES], ids=str)
def test_library(performance: Performance, application: Application) -> None:
    performance.assert_promises_kept(application)
