"""The units on a system that has only systemd and the packages' declared dependencies. The usual test image has more."""

import pytest

from box import SUITE, make_image, wait_until
from instance import Instance
from release import base_image


@pytest.fixture
def image(debs):
    return make_image(base_image(SUITE), debs, system=["systemd", "systemd-sysv"])


@pytest.mark.parametrize("hardening", ["", "InaccessiblePaths=/bin/sh"], ids=["as shipped", "shell forbidden"])
def test_each_unit_reloads_without_procps(own_box, debs, hardening):
    box = own_box.box
    box.install(debs)
    box.sh("test ! -e /bin/kill")
    for unit in ("leasekeeperd.service", "leasekeeperd@.service", "notesd.service"):
        box.put(f"/etc/systemd/system/{unit}.d/hardening.conf", f"[Service]\n{hardening}\n")
    box.sh("systemctl daemon-reload")
    own_box.provision()
    own_box.configure()
    own_box.start()
    instance = Instance(own_box, "web")
    box.sh(f"systemctl start {instance.unit}")
    pids = {unit: box.pid(unit) for unit in ("leasekeeperd", instance.unit, "notesd")}

    for unit, agent in (("leasekeeperd", own_box), (instance.unit, instance)):
        before = agent.versions()["db"]
        box.sh(f"systemctl reload {unit}")
        wait_until(f"{unit} to rotate", lambda agent=agent, before=before: agent.versions()["db"] > before)
    box.sh("leasekeeper relogin")  # The reload ran as root, and must leave the credentials readable.
    box.sh("systemctl reload notesd")
    wait_until("notesd to reload", lambda: "reload: reading all credentials again" in box.messages("-u notesd"))

    for unit, pid in pids.items():
        box.wait_state(unit, "active")
        assert box.pid(unit) == pid
