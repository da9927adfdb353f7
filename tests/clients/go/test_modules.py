"""The unit tests and the dependencies of the Go library."""

from toolchain import LIBRARY, go


def test_client_needs_only_the_standard_library():
    assert go(LIBRARY, "list", "-m", "all") == "leasekeeper\n"


def test_unit_tests_pass_under_the_race_detector():
    assert go(LIBRARY, "test", "-vet=off", "-count=1", "./...").count("ok  \t") == 2
