"""The fixtures of the Nomad tests."""

import re

import pytest

from backends import TOP, backends  # noqa: F401
from node import ADDRESS, Node


@pytest.fixture(scope="session")
def job_file():
    return (TOP / "compose/orchestrators/notes.nomad.hcl").read_text(encoding="utf-8")


@pytest.fixture(scope="session")
def node(backends, job_file):  # noqa: F811
    backends.provision(re.search(r"<<END\n(.*?\n)END\n", job_file, re.S)[1])
    node = Node()
    backends.run_documented_commands(job_file.replace("https://nomad.example:4646", ADDRESS))
    return node
