"""Fixtures: the package, the image, the servers on the host, and a box in which the service is deployed."""

import collections
import os
import tempfile

import pytest

from box import SUITE, TOP, Box, Deployment, make_image, once
from compose_stack import images, stack  # noqa: F401
from release import Packages, base_image, build_debs

LOG_DIR = os.path.join(TOP, "build", "test-logs")


def group_of(item):
    """Name the group of tests that one worker runs in order: those that share a stack, a box or an earlier release, or else a file."""
    if "stack" in item.fixturenames:
        return "stack"
    if "deployed" in item.fixturenames or "mysql" in item.fixturenames:
        return "shared"
    if item.path.stem == "test_upgrade" and "version" in item.fixturenames:
        return f"release-{item.callspec.params['version']}"
    return item.path.stem


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    for item in items:
        item.add_marker(pytest.mark.xdist_group(group_of(item)))
    # A free worker takes the next group. The largest groups come first, so that none begins when the other workers are nearly done.
    sizes = collections.Counter(map(group_of, items))
    # Once an engine has left its swarm, its containers no longer find each other by name, so that test comes last.
    items.sort(key=lambda item: ("swarm" in item.fixturenames, -sizes[group_of(item)]))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    deployment = item.funcargs.get("deployed") or item.funcargs.get("own_box")
    if report.when == "call" and report.failed and deployment:
        journal = deployment.keep_logs(item.name)
        with open(journal, encoding="utf-8") as f:
            report.sections.append((journal, "\n".join(f.read().splitlines()[-60:])))


@pytest.fixture(scope="session")
def debs():
    return Packages(*once("debs", build_debs))


@pytest.fixture(scope="session")
def image(debs):
    return make_image(base_image(SUITE), debs)


@pytest.fixture(scope="session")
def packages():
    """A folder for packages that a test makes."""
    with tempfile.TemporaryDirectory(prefix="leasekeeper-deploy.") as folder:
        yield folder


def boot(image, scratch, pair, run_dir=None):
    deployment = Deployment(Box(image, run_dir), scratch, pair, LOG_DIR)
    try:
        deployment.box.wait_up()
    except Exception:
        deployment.keep_logs("boot")
        deployment.remove()
        raise
    return deployment


@pytest.fixture(scope="session")
def _shared(debs, image, scratch, pair):
    deployment = boot(image, scratch, pair)
    try:
        deployment.box.install(debs)
        deployment.provision()
        deployment.configure()
        deployment.start()
        yield deployment
    finally:
        deployment.keep_logs("shared")
        deployment.remove()


@pytest.fixture
def deployed(_shared):
    """The service, running; shared by tests that leave it running."""
    _shared.box.sh("systemctl start leasekeeperd notesd")
    _shared.wait_ready()
    yield _shared
    drop_ins = "/etc/systemd/system/leasekeeperd.service.d"
    _shared.box.sh(f"if [ -d {drop_ins} ]; then rm -r {drop_ins} && systemctl daemon-reload; fi")


@pytest.fixture
def run_dir():
    """A module overrides this if the /run of own_box must be a directory of the host."""


@pytest.fixture
def own_box(image, scratch, pair, run_dir):
    """A box of the test's own, booted, without the package."""
    deployment = boot(image, scratch, pair, run_dir)
    yield deployment
    deployment.remove()
