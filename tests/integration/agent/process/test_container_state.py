"""The default state in a container and under the packaged configuration. Each start has a new /run and /dev/shm."""

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from vault import FakeVault

pytestmark = pytest.mark.root

SOCKET = 'listener "unix" { address = "/run/leasekeeper/agent.sock"  role = "consumers_only" }\n'
SHARED_TEMPLATE = TEMPLATE.replace("@/out", "/run/leasekeeper/out")
EXEC = 'exec { command = ["sleep", "600"] }\nenv_template "A" { contents = "a" }\n'
KEEP = "remove_secret_id_file_after_reading = false"
REMOVE = KEEP.replace("false", "true")
MOVED = "so the token is saved in /dev/shm/leasekeeper-0/state"
KEPT = "kept after reading, because the next start may find no saved login"
HOST = "mkdir -p /run/systemd/system"
RUNUSER = 'put "runuser -u leasekeeper --" before this command'
UNIT_UID = 64013


@pytest.fixture
def vault():
    with FakeVault(tls=False) as made:
        yield made


@pytest.fixture
def agent(scratch, vault):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs a mount namespace")
    made = Agent(scratch, vault.address)
    made.volume = Path(scratch.folder(f"{made.name}-volume", 0, 0o755))
    yield contain(made)
    made.stop()


def contain(agent, more="true"):
    """Mount the agent's volume on /run/leasekeeper, and then run `more`. The scratch directory stays where it is."""
    root = agent.dir.parent
    script = f"""set -e
        mount -nt tmpfs -o mode=0755 none /run; mkdir /run/scratch /run/leasekeeper; mount -n --bind {root} /run/scratch
        mount -nt tmpfs none /dev/shm; mkdir -p {root}; mount -n --bind /run/scratch {root}
        mount -n --bind {agent.volume} /run/leasekeeper; touch /run/.containerenv
        {more}; exec "$@" """
    agent.before = ["unshare", "--mount", "sh", "-c", script, "sh"]
    return agent


def inside(agent, *command):
    return subprocess.run(["nsenter", "--mount", "--target", str(agent.process.popen.pid), *command], check=False, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def ctl(agent, *words):
    return inside(agent, Path(agent.program).with_name("leasekeeper"), *words)


def logins_in(directory):
    return [parent for parent, _, names in os.walk(directory) if "tokens.json" in names]


@pytest.mark.parametrize("text", [pytest.param(SOCKET + TEMPLATE, marks=pytest.mark.quick), SHARED_TEMPLATE],
                         ids=["socket", "template"])
def test_token_is_not_saved_in_a_volume_that_an_application_mounts(agent, text):
    agent.configure(text, state_dir=False).start()
    assert not logins_in(agent.volume)
    assert agent.log().count(MOVED) == 1 and "can read the Vault token" not in agent.log()
    agent.configure(TEMPLATE, state_dir=False)
    # Without -socket, the command prefers a listener at the default path.
    socket = ["-socket", re.search(r"the operators' socket is (\S+)", agent.log())[1]] if SOCKET in text else []
    assert (result := ctl(agent, *socket, "reload")).returncode == 0, result.stdout


def test_socket_can_be_created_if_all_of_run_is_the_volume(agent):
    contain(agent, "umount -n /run/leasekeeper; rmdir /run/leasekeeper").configure(SOCKET + TEMPLATE, state_dir=False).start()
    assert inside(agent, "ls", "/run/leasekeeper").stdout.split() == ["agent.sock"]


def test_nothing_is_saved_without_dev_shm(agent):
    contain(agent, "mount -n -o remount,ro /dev/shm").configure(SHARED_TEMPLATE, state_dir=False).start()
    assert not logins_in(agent.volume) and "/dev/shm is not usable" in agent.log()


@pytest.mark.parametrize(("more", "text"), [("true", TEMPLATE), (HOST, SHARED_TEMPLATE),
                                            ("true", SHARED_TEMPLATE + 'state_dir = "/run/leasekeeper/state"')],
                         ids=["private volume", "host", "stated"])
def test_other_states_stay_in_the_volume(agent, more, text):
    contain(agent, more).configure(text, state_dir=False).start()
    assert logins_in(agent.volume) and "also holds" not in agent.log()


def test_private_directory_is_preferred(agent, vault):
    private = agent.scratch.folder(f"{agent.name}-private", 0, 0o700)
    contain(agent, f"mkdir /run/leasekeeper.state; mount -n --bind {private} /run/leasekeeper.state")
    agent.configure(SOCKET + TEMPLATE, state_dir=False).start().stop()
    agent.start()
    assert logins_in(private) and vault.model.counts["login"] == 1 and "also holds" not in agent.log()


def test_saved_login_stays_in_use_with_a_warning_until_it_is_deleted(agent, vault):
    agent.configure(TEMPLATE, state_dir=False).start().stop()
    agent.configure(SHARED_TEMPLATE, state_dir=False).start().stop()
    assert vault.model.counts["login"] == 1 and "can read the Vault token that is already saved there" in agent.log()
    shutil.rmtree(*logins_in(agent.volume))
    agent.start()
    assert not logins_in(agent.volume) and MOVED in agent.log()


def test_stated_removal_is_obeyed_with_a_warning(agent):
    agent.configure(SHARED_TEMPLATE, state_dir=False).edit(KEEP, REMOVE).start()
    assert not agent.read("secret-id") and "cannot log in after a restart of the container" in agent.log()


# --- the default removal of a credential ---

def test_secret_id_stays_if_it_would_outlive_the_state(agent, vault):
    agent.configure(SHARED_TEMPLATE, state_dir=False).edit(KEEP, "").start().stop(signal.SIGKILL)
    assert KEPT in agent.log() and "cannot log in" not in agent.log()
    agent.start()
    assert vault.model.counts["login"] == 2


def test_password_stays_if_it_would_outlive_the_state(agent, vault):
    auth = {"client_token": vault.model.add_token(), "accessor": "a", "lease_duration": 3600}
    vault.script("auth/userpass/login*", [{"status": 200, "body": {"auth": auth}}])
    agent.login.block = 'method "userpass" { config { username = "app"  password_file_path = "@/secret-id" } }'
    agent.configure(SHARED_TEMPLATE, state_dir=False).start()
    assert agent.read("secret-id") and "set remove_password_after_reading = true" in agent.log()


@pytest.mark.parametrize(("more", "text"), [
    ("true", TEMPLATE),
    (HOST, TEMPLATE + 'state_dir = "/dev/shm/state"'),
    ("export KUBERNETES_SERVICE_HOST=none", TEMPLATE + 'state_dir = "/run/state"'),
    ("export CI=true", SHARED_TEMPLATE),
    ("true", TEMPLATE + 'state_dir = "none"'),
], ids=["same file system", "host", "pod", "CI", "none"])
def test_secret_id_is_still_removed_elsewhere(agent, more, text):
    contain(agent, more).configure(text, state_dir=False).edit(KEEP, "").start()
    assert not agent.read("secret-id") and KEPT not in agent.log()


def test_exec_program_is_not_left_with_the_secret_id(agent):
    agent.configure(SOCKET + EXEC, state_dir=False).edit(KEEP, "")
    assert agent.run() == 1 and "a new login is not saved" in agent.log()


# --- root and the packaged configuration ---

def package(agent, text, more=HOST, name="agent.hcl"):
    """Install the configuration in /etc/leasekeeper, and give the volume to the packaged unit's user."""
    agent.config_file = agent.dir / name
    agent.configure(text, state_dir=False)
    agent.config_file = Path("/etc/leasekeeper", name)
    os.chown(agent.volume, UNIT_UID, UNIT_UID)
    return contain(agent, f"""mkdir -p /run/etc/leasekeeper; cp /etc/ld.so.cache /run/etc || true
        printf 'root:x:0:0::/:\\nleasekeeper:x:{UNIT_UID}:{UNIT_UID}::/:\\n' >/run/etc/passwd
        mount -n --bind /run/etc /etc; mount -n --bind {agent.dir} /etc/leasekeeper; {more}""")


@pytest.mark.parametrize("text", [TEMPLATE, SHARED_TEMPLATE + 'state_dir = "none"'], ids=["state", "output"])
def test_root_creates_nothing_in_the_directory_of_the_packaged_unit(agent, text):
    assert package(agent, text).run("-exit-after-auth") == 1
    assert RUNUSER in agent.log() and not list(agent.volume.iterdir())
    assert agent.run("-check") == 0


@pytest.mark.parametrize(("more", "name"), [(HOST, "root.hcl"), ("true", "agent.hcl"),
                                            (f"{HOST}; export INVOCATION_ID=1 RUNTIME_DIRECTORY=/run/leasekeeper", "agent.hcl")],
                         ids=["own configuration", "image", "unit"])
def test_other_agents_of_root_start(agent, more, name):
    assert package(agent, SHARED_TEMPLATE, more, name).run("-exit-after-auth") == 0


def test_saved_login_of_root_stays_in_use(agent, vault):
    package(agent, TEMPLATE)
    os.chown(agent.volume, 0, 0)
    assert agent.run("-exit-after-auth") == 0
    assert package(agent, TEMPLATE).run("-exit-after-auth") == 0
    assert vault.model.counts["login"] == 1 and "refused after the next reboot" in agent.log()


def test_link_to_the_units_state_gets_the_same_advice(agent):
    link = agent.volume / "state"
    link.symlink_to(".state.0000000000000000")
    os.lchown(link, UNIT_UID, UNIT_UID)
    assert package(agent, TEMPLATE + 'state_dir = "/run/leasekeeper/state"', name="copy.hcl").run() == 1
    assert RUNUSER in agent.log()
