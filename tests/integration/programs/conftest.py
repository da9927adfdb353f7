"""The fixtures of the suite `programs`."""

import dataclasses
import os
from pathlib import Path

import pytest

from aws import private_network
from installed import Programs
from manual import code_of
from program_table import rows


@pytest.fixture
def stand_with_sysctl(request):
    """A stand in a network namespace of its own, which has the sysctl that the manual's section for Caddy sets."""
    if os.geteuid() != 0:
        pytest.skip("a network namespace needs root")
    name, _, value = code_of("docs/RECIPES.md", "net.ipv4.").partition("=")
    with private_network():
        Path("/proc/sys", name.replace(".", "/")).write_text(value)
        yield request.getfixturevalue("own_stand")


@pytest.fixture
def programs(request, row):
    stand = request.getfixturevalue("stand_with_sysctl" if row.program == "Caddy" else "stand")
    programs = Programs(stand.scratch, stand.tag, stand, row.node)
    yield programs
    programs.stop()
    for process in programs.processes:
        print(f"{process.name}:\n{process.tail()}")  # pytest shows this if the test failed.


@pytest.fixture
def row(request):
    """The row that for_rows() names."""
    table, (program, node) = rows(), request.param
    assert program in table, f"the table in docs/RECIPES.md has no row for {program}"
    return dataclasses.replace(table[program], node=node)
