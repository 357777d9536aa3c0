"""Fixtures of the disaster recovery test. `LIGHTCONE_TARBALL` names the package under test, and `WEED` SeaweedFS."""

import pytest

pytest.register_assert_rewrite("machines.machine")

from machines.namespaces import network  # noqa: F401
