"""Builds the previous release from the repository's history and upgrades from it under load."""

import os
import shutil
import subprocess

import pytest
from box import TOP, Unchanged, carry_load, once, run, wait_until
from load import Load
from stand import Stand

PREVIOUS_VERSION, PREVIOUS_COMMIT = "0.2.0", "7358c2c"
# The packaged /etc/default/notesd has changed since, so dpkg would ask whether to keep the edited one.
APT_INSTALL = "apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-confold"


@pytest.fixture(scope="module")
def previous_deb():
    """The package of the previous release, which has both daemons."""
    return once("previous", build_previous_deb)


def build_previous_deb():
    archive = subprocess.run(["git", "archive", PREVIOUS_COMMIT], cwd=TOP, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {PREVIOUS_COMMIT}; run: git fetch --unshallow")
    tree = os.path.join(TOP, "build", "deploy", f"release-{PREVIOUS_VERSION}")
    architecture = run("dpkg", "--print-architecture").strip()
    deb = os.path.join(os.path.dirname(tree), f"leasekeeper_{PREVIOUS_VERSION}_{architecture}.deb")
    if os.path.exists(deb):
        return deb
    shutil.rmtree(tree, ignore_errors=True)
    os.makedirs(tree)
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    shutil.copytree(os.path.join(tree, "systemd", "debian"), os.path.join(tree, "debian"))
    # Without the variables of an outer make.
    env = {"PATH": os.environ["PATH"], "OPT": "-O0 -g0", "DPKG_DEB_COMPRESSOR_TYPE": "none",
           "DEB_BUILD_OPTIONS": f"noopt nostrip parallel={os.cpu_count()}"}
    run("dpkg-buildpackage", "-us", "-uc", "-b", cwd=tree, env=env)
    return deb


@pytest.fixture(scope="module")
def previous(previous_deb):
    """The directory that holds the daemons of the previous release."""
    tree = previous_deb.removesuffix(".deb")
    run("dpkg-deb", "-x", previous_deb, tree)
    return os.path.join(tree, "usr", "sbin")


@pytest.fixture
def stand(scratch, pair):
    stand = Stand(scratch, pair, os.path.join(TOP, "build", "test-logs"))
    yield stand
    stand.stop()


def logins(stand):
    return sum(entry["type"] == "response" for entry in stand.audit("auth/approle/login"))


def test_upgrade_from_the_previous_release_needs_no_login_and_no_lease(stand, previous, monkeypatch):
    stand.provision()
    agent = stand.make_agent()
    # The previous release used the default state directory, and its wrapped secret-id is spent.
    text = agent.config_text().replace(f'state_dir = "{agent.state}"', "")
    text = text.replace('allowed_hosts = ["localhost"]', "")  # It does not know this key.
    monkeypatch.setattr(agent, "config_text", lambda: text)
    env = {"RUNTIME_DIRECTORY": agent.run}
    with monkeypatch.context() as patch:
        patch.setenv("BIN_DIR", previous)
        agent.start(env=env)
        app = stand.start_app()
    assert agent.status()["version"] == PREVIOUS_VERSION
    before = logins(stand), stand.mints(), agent.versions(), stand.users()
    assert before[0] > 0

    with Load(app, each=1) as load:
        carry_load(load, 25)
        assert agent.stop() == 0
        agent.launch(env)
        agent.wait_ready()
        assert "moved the state" in agent.process.log_text()
        carry_load(load, 25)
        assert (logins(stand), stand.mints(), agent.versions(), stand.users()) == before
        # The old notesd follows a rotation by the new agent, which then revokes the adopted lease.
        assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
        wait_until("the adopted user to be dropped", lambda: not set(before[3]) & set(stand.users()))
        carry_load(load, 25)
    load.check(stand)

    assert app.stop() == 0
    app.start()
    assert app.ask("GET", "/api/v1/notes").status == 200
    load.check(stand)


def test_upgrade_from_the_single_package_keeps_configuration_state_and_services(own_box, previous_deb, debs):
    d = own_box
    units = ("leasekeeperd", "notesd")
    d.box.install([previous_deb])
    d.provision()
    d.configure()
    d.start()
    pids = {d.box.pid(unit) for unit in units}
    sums = "sha256sum /etc/leasekeeper/* /etc/default/notesd /etc/credstore.encrypted/leasekeeper.secret-id"
    before = d.box.sh(sums)
    with Unchanged(d), Load(d.app, each=1, name="split") as load:
        carry_load(load, 25)
        d.box.install(debs, APT_INSTALL)
        d.wait_ready()
        carry_load(load, 25)
    load.check(d.stand)
    assert d.box.sh(sums) == before
    assert d.status()["version"] != PREVIOUS_VERSION
    assert not pids & {d.box.pid(unit) for unit in units}
    assert d.box.sh("systemctl is-enabled leasekeeperd notesd").split() == ["enabled", "enabled"]

    # Dropping the example application afterwards leaves the agent alone.
    pid = d.box.pid("leasekeeperd")
    with Unchanged(d):
        d.box.sh("dpkg -P leasekeeper")
    assert not d.box.is_active("notesd")
    assert d.box.pid("leasekeeperd") == pid
    d.box.sh("systemctl is-enabled leasekeeperd && test -e /etc/leasekeeper/agent.hcl")


def test_upgrade_from_the_single_package_leaves_a_disabled_agent_off(own_box, previous_deb, debs):
    d = own_box
    d.box.install([previous_deb])
    d.provision()
    d.configure()
    d.box.sh("systemctl disable --now leasekeeperd")
    d.box.install(debs, APT_INSTALL)
    assert d.box.show("leasekeeperd", "ActiveState", "UnitFileState") == {"ActiveState": "inactive", "UnitFileState": "disabled"}
