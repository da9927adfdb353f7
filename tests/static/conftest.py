"""Fixtures: a real server with one secret, and an empty directory to use as a root."""

import os
import shutil
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "integration"), str(HERE.parent / "fakes"), str(HERE.parents[1] / "compose/local")]
pytest.register_assert_rewrite("roots")

import servers
from roots import Root


def pytest_configure(config):
    config.addinivalue_line("markers", "nightly: it needs another build, so .ci/nightly runs it instead of .ci/run")
    os.umask(0o022)  # Other users must be able to read the roots.


@pytest.fixture(scope="session")
def server():
    scratch = servers.Scratch("leasekeeper-static")
    server = servers.OpenBao(scratch)
    try:
        server.start()
        server.vault().write("sys/mounts/secret", {"type": "kv"})
        server.vault().write("secret/app", {"password": "hunter2"})
        yield server
    finally:
        server.stop()
        scratch.remove()


@pytest.fixture
def root(tmp_path):
    yield Root(tmp_path / "tree")
    shutil.rmtree(tmp_path / "tree")
