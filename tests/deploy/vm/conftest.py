"""Fixtures: one virtual machine in which the service is deployed, on servers of the host."""

import os

import pytest

from servers import TOP

from box import Deployment
from release import build_debs
from vm import Vm, make_disk

LOG_DIR = os.path.join(TOP, "build", "test-logs")


class RemoteDeployment(Deployment):
    def dbinfo(self):
        """The database is on another machine and offers no TLS, which notesd refuses by default."""
        return {**super().dbinfo(), "ssl_mode": "disabled"}


@pytest.fixture(scope="session")
def deployed(scratch, pair):
    debs = build_debs()
    disk = make_disk(debs)
    deployment = RemoteDeployment(None, scratch, pair, LOG_DIR)
    ports = (deployment.app.port, deployment.app.tls_port)
    deployment.box = Vm(disk, ports, os.path.join(LOG_DIR, "vm-console.log"))
    try:
        deployment.box.wait_up(240)
        deployment.box.install(debs)
        deployment.provision()
        deployment.configure()
        deployment.start()
        yield deployment
    finally:
        deployment.keep_logs("vm")
        deployment.remove()
