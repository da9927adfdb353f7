"""The unit tests and the dependencies of the Go library."""

from toolchain import LIBRARY, TEST_BUILD, TOP, go


def test_client_needs_only_the_standard_library():
    assert go(LIBRARY, "list", "-m", "all") == "leasekeeper\n"


def test_unit_tests_pass_under_the_race_detector():
    env = {**TEST_BUILD, "LK_SQL_ERRORS": str(TOP / "tests/data/sql-errors.txt")}
    assert go(LIBRARY, "test", "-vet=off", "-count=1", "./...", env=env).count("ok  \t") == 2
