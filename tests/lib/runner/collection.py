"""A pytest plugin that makes collecting cheap, because every xdist worker repeats it.

`--collect-only --collected=FILE` records the selected tests. A run with `--collected=FILE` then visits only their files and functions.
"""

import gc
import json
from collections import Counter
from pathlib import Path

import pytest


def count_by_function(items):
    counts = {}
    for item in items:
        counts.setdefault(str(item.path), Counter())[item.originalname] += 1
    return counts


class Recorded:
    def __init__(self, path):
        self.path, self.counts = path, json.loads(path.read_text())

    # For these two hooks, None leaves the decision to pytest.
    def pytest_ignore_collect(self, collection_path):
        return True if collection_path.name.startswith("test_") and str(collection_path) not in self.counts else None

    def pytest_pycollect_makeitem(self, collector, name):
        return [] if name.startswith("test_") and name not in self.counts.get(str(collector.path), ()) else None

    def pytest_collection_finish(self, session):
        if count_by_function(session.items) != self.counts:
            raise pytest.UsageError(f"the selected tests differ from those in {self.path}; record them again with --collect-only")


def pytest_addoption(parser):
    parser.addoption("--collected", metavar="FILE", help="collect only the tests in this file; with --collect-only, write the file")


def pytest_configure(config):
    if config.option.collected and not config.option.collectonly:
        config.pluginmanager.register(Recorded(Path(config.option.collected)))


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """Nearly all objects that collecting creates live until the end, so the garbage collector need not scan them."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def pytest_collection_finish(session):
    option = session.config.option
    if option.collected and option.collectonly:
        Path(option.collected).write_text(json.dumps(count_by_function(session.items)))
