"""The tarball and the RPM of the static build under systemd, from installation to removal."""

import pytest

from box import INSTALL, Unchanged, wait_until
from instance import Instance
from static_build import tarball_and_rpm

# rpm cannot see that dpkg has installed systemd.
RPM = "rpm -U --nodeps /var/tmp/agent.rpm"
ELSEWHERE = "PREFIX=/opt/leasekeeper UNIT_DIR=/etc/systemd/system /var/tmp/install.sh"
WAYS = {
    "tarball": ("/usr/local", "/var/tmp/install.sh", "/var/tmp/install.sh", "/var/tmp/install.sh uninstall"),
    "opt": ("/opt/leasekeeper", ELSEWHERE, ELSEWHERE, f"{ELSEWHERE} uninstall"),
    "rpm": ("/usr", RPM, RPM.replace("-U", "--reinstall"), "rpm -e leasekeeper-agent"),
}


@pytest.mark.parametrize("way", WAYS)
def test_static_agent_is_installed_upgraded_and_removed(own_box, way):
    tarball, rpm = tarball_and_rpm()
    box = own_box.box
    prefix, install, upgrade, remove = WAYS[way]
    box.copy_in(tarball, "/var/tmp/agent.tar.gz")
    box.copy_in(rpm, "/var/tmp/agent.rpm")
    box.sh(f"apt-get update -qq && {INSTALL} rpm" if way == "rpm" else "cd /var/tmp && tar -xzf agent.tar.gz --strip-components=1")
    box.sh(f"ln -s {prefix}/bin/leasekeeper /usr/local/sbin/")  # /opt is not in PATH.
    if way == "tarball":
        box.sh("rm /bin/kill")  # A minimal Debian lacks it.

    box.sh(install)
    assert box.sh("systemctl is-enabled leasekeeperd run-leasekeeper.mount").split() == ["enabled", "enabled"]
    own_box.provision()
    own_box.configure()
    web = Instance(own_box, "web")
    units = ["leasekeeperd", web.unit]
    box.sh(f"timeout 120 systemctl enable --now leasekeeperd {web.unit}")
    assert box.sh(f"runuser -u notes -- {prefix}/bin/leasekeeper get db username").strip() in own_box.stand.users()
    web.assert_serves_its_own_lease()

    box.sh("systemctl disable leasekeeperd")
    pids, socket = [box.pid(unit) for unit in units], box.show("leasekeeperd.socket", "InvocationID")
    with Unchanged(own_box), Unchanged(web):
        box.sh(upgrade)
        wait_until("both agents to be active", lambda: all(map(box.is_active, units)))
    assert not {0, *pids} & {box.pid(unit) for unit in units} and box.show("leasekeeperd.socket", "InvocationID") == socket
    assert box.try_sh("systemctl is-enabled leasekeeperd").stdout == "disabled\n"

    before = web.versions()["db"]
    box.sh(f"systemctl reload {' '.join(units)}")
    wait_until("the rotation", lambda: web.versions()["db"] > before)

    assert "d /run/leasekeeper " in box.sh("systemd-tmpfiles --cat-config")  # what a boot applies

    box.sh("systemd-run --service-type=exec --working-directory=/run/leasekeeper sleep 600")  # keeps the tmpfs busy
    box.sh(f"systemctl enable leasekeeperd && rm /usr/local/sbin/leasekeeper && {remove}")
    assert box.try_sh("pgrep leasekeeperd").returncode == 1
    left = box.sh(f"find /run/ /etc/systemd /etc/tmpfiles.d {prefix}/ -mindepth 1 -name '*leasekeeper*' ! -path '/run/systemd/*'")
    assert left == f"/etc/systemd/system/{web.unit}.socket.d\n"  # the operator's drop-in
    box.sh(f"test -s /etc/leasekeeper/agent.hcl && test -s {web.etc}/agent.hcl && getent passwd leasekeeper")
