"""A reworded changelog is noticed here, long before the nightly run of quick.py."""

import pytest
from expected_failures import EXPECTED
from releases import changes_since_previous


@pytest.mark.quick
def test_each_expected_failure_quotes_the_changelog():
    changes = changes_since_previous()
    assert not {name: failure.reason for name, failure in EXPECTED.items() if not failure.reason or failure.reason not in changes}
