"""The tarball and the RPM of the static build under systemd, from installation to removal."""

import json
from pathlib import Path

import pytest

from box import INSTALL, TOP, Unchanged, run

pytestmark = pytest.mark.nightly
STATIC = Path(TOP, "build/static/amd64")
# rpm cannot see that dpkg has installed systemd.
RPM = "rpm -U --nodeps /var/tmp/agent.rpm"
ELSEWHERE = "PREFIX=/opt/leasekeeper UNIT_DIR=/etc/systemd/system /var/tmp/install.sh"
WAYS = {
    "tarball": ("/usr/local", "/var/tmp/install.sh", "/var/tmp/install.sh", "/var/tmp/install.sh uninstall"),
    "opt": ("/opt/leasekeeper", ELSEWHERE, ELSEWHERE, f"{ELSEWHERE} uninstall"),
    "rpm": ("/usr", RPM, RPM.replace("-U", "--reinstall"), "rpm -e leasekeeper-agent"),
}


@pytest.fixture(scope="module")
def products():
    run("make", "-C", TOP, "-j2", "rpm", "ARCH=amd64")
    return [next(STATIC.glob(pattern)) for pattern in ("*.tar.gz", "*.rpm")]


@pytest.mark.parametrize("way", WAYS)
def test_static_agent_is_installed_upgraded_and_removed(products, own_box, way):
    box = own_box.box
    prefix, install, upgrade, remove = WAYS[way]
    box.copy_in(products[0], "/var/tmp/agent.tar.gz")
    box.copy_in(products[1], "/var/tmp/agent.rpm")
    box.sh(f"apt-get update -qq && {INSTALL} rpm" if way == "rpm" else "cd /var/tmp && tar -xzf agent.tar.gz --strip-components=1")
    own_box.status = lambda: json.loads(box.sh(f"{prefix}/bin/leasekeeper status -json"))

    box.sh(install)
    assert box.sh("systemctl is-enabled leasekeeperd run-leasekeeper.mount").split() == ["enabled", "enabled"]
    own_box.provision()
    own_box.configure()
    box.sh("systemctl start leasekeeperd")
    assert box.sh(f"runuser -u notes -- {prefix}/bin/leasekeeper get db username").strip() in own_box.stand.users()

    box.sh("systemctl disable leasekeeperd")
    pid, socket = box.pid("leasekeeperd"), box.show("leasekeeperd.socket", "InvocationID")
    with Unchanged(own_box):
        box.sh(upgrade)
    assert box.pid("leasekeeperd") not in (0, pid) and box.show("leasekeeperd.socket", "InvocationID") == socket
    assert box.try_sh("systemctl is-enabled leasekeeperd").stdout == "disabled\n"

    box.sh("systemctl enable leasekeeperd")
    box.sh(remove)
    assert box.try_sh("pgrep leasekeeperd").returncode == 1
    assert box.sh(f"find /run/ /etc/systemd {prefix} -name '*leasekeeper*' ! -path /opt/leasekeeper ! -path '/run/systemd/*'") == ""
    box.sh("test -s /etc/leasekeeper/agent.hcl && getent passwd leasekeeper")
