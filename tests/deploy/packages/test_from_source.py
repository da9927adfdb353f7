"""The README's make install, and make uninstall, on a machine that runs systemd."""

import pytest

from box import INSTALL, TOP, derive_image, run, wait_until
from instance import Instance
from manual import code_of

# The machine has no compiler, so make takes the programs as they were built here. tests/deploy/static runs make deps-build.
BUILT = [f"build/release/{name}" for name in ("leasekeeperd", "leasekeeper", "notesd", "libleasekeeper.so.0")]
MAKE = f"cd /var/tmp/tree; make() {{ command make {' '.join(f'-o {name}' for name in [*BUILT, 'deps-build'])} \"$@\"; }}\n"
UNITS = ("leasekeeperd", "notesd", "leasekeeperd@web")


@pytest.fixture
def image(image):
    return derive_image(image, f"apt-get update -qq; {INSTALL} make")


@pytest.fixture
def running(own_box, tmp_path):
    """Both daemons and an instance, installed as the README says."""
    d = own_box
    run("make", "-C", TOP, *BUILT)
    run("tar", "-C", TOP, "-chf", f"{tmp_path}/tree.tar", "Makefile", "README.md", "agent", "app", "common", "compose", "docs",
        "systemd", "tests/tests.mk", *BUILT)
    d.box.copy_in(tmp_path / "tree.tar", "/var/tmp/tree.tar")
    d.box.sh("mkdir /var/tmp/tree && tar -C /var/tmp/tree -xf /var/tmp/tree.tar")
    d.box.paste(code_of("README.md", "make deps-build"), MAKE)
    d.provision()
    d.configure()
    d.start()
    d.box.sh(f"systemctl start {Instance(d, 'web').unit}")
    return d


def test_uninstall_stops_the_daemons_that_it_removes(running):
    box = running.box
    pids = [box.pid(unit) for unit in UNITS]
    for elsewhere in ("DESTDIR=/var/tmp/stage", "PREFIX=/opt/other"):
        box.sh(f"{MAKE}make uninstall {elsewhere}")
        assert [box.pid(unit) for unit in UNITS] == pids

    box.sh(f"{MAKE}make uninstall")
    assert box.try_sh("pgrep -a 'leasekeeper|notesd'").stdout == ""
    assert box.sh("find /run /dev/shm -name tokens.json") == ""
    assert box.sh("systemctl list-units --no-legend 'leasekeeper*' 'notesd*'") == ""
    box.sh(f"{MAKE}make uninstall")

    box.paste(code_of("README.md", "make deps-build"), MAKE)
    box.reboot()
    box.wait_up()
    running.wait_ready()
    running.app.add("installed again")


def test_uninstall_spares_a_mounted_directory_and_a_unit_with_a_similar_name(running):
    box = running.box
    box.sh("mkdir /srv/app /run/leasekeeper/app && echo mine >/srv/app/data && mount --bind /srv/app /run/leasekeeper/app")
    box.put("/etc/systemd/system/leasekeeperd-exporter.service",
            "[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n")
    box.sh("systemctl enable --now leasekeeperd-exporter")
    box.sh(f"{MAKE}make uninstall")
    box.sh(f"{MAKE}. systemd/static/services.sh && services_remove")  # The tarball and the RPM also disable the units.
    assert box.sh("cat /srv/app/data") == "mine\n" and box.is_active("leasekeeperd-exporter")
    assert box.sh("ls /etc/systemd/system/multi-user.target.wants | grep leasekeeper") == "leasekeeperd-exporter.service\n"
    assert box.sh("find /run -name tokens.json") == ""


def test_units_reload_without_the_kill_program(running):
    box = running.box
    box.sh("rm /bin/kill && ! systemctl reload leasekeeperd")
    box.paste(code_of("README.md", "make deps-build"), MAKE)
    before = running.versions()["db"]
    box.sh(f"systemctl reload {' '.join(UNITS)}")
    wait_until("the rotation", lambda: running.versions()["db"] > before)


def test_uninstall_leaves_the_daemons_to_a_package(running, debs):
    box = running.box
    box.install(debs, "dpkg -i --force-confold")
    logins = running.logins()
    assert "belongs to the package leasekeeper-agent" in box.try_sh(f"{MAKE}make uninstall PREFIX=/usr").stderr
    assert "also installed as a package" in box.sh(f"{MAKE}make uninstall")
    assert all(box.is_active(unit) for unit in UNITS)
    box.sh(f"systemctl restart {' '.join(UNITS)}")
    running.wait_ready()
    assert box.sh(f"readlink /proc/{box.pid('leasekeeperd')}/exe") == "/usr/sbin/leasekeeperd\n"
    assert running.logins() == logins
