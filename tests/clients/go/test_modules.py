"""The linters and the unit tests of the Go modules."""

import pytest

from toolchain import LIBRARY, PROGRAMS, go

each_module = pytest.mark.parametrize("module", [LIBRARY, LIBRARY / "lkpgx", PROGRAMS], ids=["leasekeeper", "lkpgx", "tests"])


def test_sources_are_formatted():
    assert go(LIBRARY, "--exec", "gofmt", "-d", ".", str(PROGRAMS)) == ""


def test_client_needs_only_the_standard_library():
    assert go(LIBRARY, "list", "-m", "all") == "leasekeeper\n"


def test_unit_tests_pass_under_the_race_detector():
    assert go(LIBRARY, "test", "-vet=off", "-count=1", "./...").count("ok  \t") == 2


@each_module
def test_go_vet_finds_nothing(module):
    assert go(module, "vet", "./...") == ""


@each_module
def test_staticcheck_finds_nothing(module):
    assert go(module, "--exec", "staticcheck", "./...") == ""
