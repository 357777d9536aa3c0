"""Job queues in two regions do every job once, through two partitions and a crash of the home."""

import pytest
from cast import JOB_QUEUES, Application
from performance import Performance


@pytest.mark.parametrize("application", JOB_QUEUES, ids=str)
def test_a_library_keeps_its_promises(performance: Performance, application: Application) -> None:
    performance.assert_promises_kept(application)
