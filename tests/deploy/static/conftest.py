"""Fixtures: a real server with one secret, and an empty directory to use as a root."""

import os
import shutil

import pytest

pytest.register_assert_rewrite("roots")

from roots import Root


def pytest_configure(config):
    os.umask(0o022)  # Other users must be able to read the roots.


@pytest.fixture(scope="session")
def server(bao):
    bao.vault().write("sys/mounts/secret", {"type": "kv"})
    bao.vault().write("secret/app", {"password": "hunter2"})
    return bao


@pytest.fixture
def root(tmp_path):
    yield Root(tmp_path / "tree")
    shutil.rmtree(tmp_path / "tree")
