"""The units on a system that has only systemd and the packages' declared dependencies. The usual test image has more."""

import pytest

import releases
from box import SUITE, Unchanged, make_image, once, run, wait_until
from instance import Instance
from release import base_image

UNITS = ("leasekeeperd.service", "leasekeeperd@.service", "notesd.service")
# The dynamic loader creates a file for each process of the unit, whose owner shows who got the unit's environment.
TRACE = "Environment=LD_DEBUG=statistics LD_DEBUG_OUTPUT=/run/trace/ld\nReadWritePaths=/run/trace"
RELOADED = "reload: reading all credentials again"


@pytest.fixture
def image(debs, extra):
    return make_image(base_image(SUITE), debs, system=["systemd", "systemd-sysv", *extra])


@pytest.mark.parametrize(("extra", "hardening"), [([], ""), (["procps"], "InaccessiblePaths=/bin/sh")],
                         ids=["only a shell", "only kill"])
def test_each_unit_reloads_without_root(own_box, debs, extra, hardening):
    box = own_box.box
    box.install(debs)
    box.sh("test -x /bin/kill" if extra else "test ! -e /bin/kill")
    box.sh("mkdir -m 1777 /run/trace")
    for unit in UNITS:
        box.put(f"/etc/systemd/system/{unit}.d/hardening.conf", f"[Service]\n{TRACE}\n{hardening}\n")
    box.sh("systemctl daemon-reload")
    own_box.provision()
    own_box.configure()
    own_box.start()
    instance = Instance(own_box, "web")
    box.sh(f"systemctl start {instance.unit}")
    pids = {unit: box.pid(unit) for unit in ("leasekeeperd", instance.unit, "notesd")}
    box.sh("rm /run/trace/*")

    box.sh("systemctl reload notesd")
    wait_until("notesd to reload", lambda: RELOADED in box.messages("-u notesd"))
    for unit, agent in (("leasekeeperd", own_box), (instance.unit, instance)):
        before = agent.versions()["db"]
        box.sh(f"systemctl reload {unit}")
        wait_until(f"{unit} to rotate", lambda agent=agent, before=before: agent.versions()["db"] > before)

    for unit, pid in pids.items():
        box.wait_state(unit, "active")
        assert box.pid(unit) == pid
    assert box.messages("-u notesd").count(RELOADED) == 1
    users = set(box.sh("stat -c %u /run/trace/*").split())
    assert len(users) == len(UNITS) and "0" not in users

    box.sh("rm -r /run/trace")  # systemd can no longer set up the sandbox, so the reload must fail.
    for unit in pids:
        box.sh(f"! systemctl reload {unit}")
    box.sh("mkdir -m 1777 /run/trace")
    box.sh(f"systemctl reload {' '.join(pids)}")


def upgrade(deployment, debs):
    """Deploy 1.0.1, which does not recommend procps, and upgrade it. A question about an edited conffile would make dpkg fail."""
    box = deployment.box
    box.install(once("release-1.0.1", lambda: releases.debs("1.0.1")))
    deployment.provision()
    deployment.configure()
    deployment.start()
    with Unchanged(deployment):
        assert "Configuration file" not in box.install(debs)
        deployment.wait_ready()
    assert deployment.status()["version"] != "1.0.1"
    assert box.sh("cat /etc/leasekeeper/agent.hcl") == deployment.agent_config()


def check_reloads(deployment):
    before = deployment.versions()["db"]
    deployment.box.sh("systemctl reload notesd leasekeeperd")
    wait_until("notesd to reload", lambda: RELOADED in deployment.box.messages("-u notesd"))
    wait_until("the agent to rotate", lambda: deployment.versions()["db"] > before)


@pytest.mark.parametrize("extra", [[]], ids=["only a shell"])
def test_dpkg_upgrades_a_host_without_procps(own_box, debs):
    upgrade(own_box, debs)
    own_box.box.sh("test ! -e /bin/kill")
    check_reloads(own_box)


@pytest.mark.parametrize("extra", [["procps"]], ids=["procps"])
def test_autoremove_keeps_procps(own_box, debs):
    box = own_box.box
    box.sh("apt-mark auto procps")
    assert "Remv procps" in box.sh("apt-get --simulate autoremove")
    upgrade(own_box, debs)
    box.sh("apt-get -y autoremove")
    check_reloads(own_box)
    assert all("procps" in run("dpkg-deb", "-f", deb, "Recommends") for deb in debs)
