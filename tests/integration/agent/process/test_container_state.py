"""The default state in a container. Each start has a new /run and /dev/shm."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from vault import FakeVault

pytestmark = pytest.mark.root

SOCKET = 'listener "unix" { address = "/run/leasekeeper/agent.sock"  role = "consumers_only" }\n'
SHARED_TEMPLATE = TEMPLATE.replace("@/out", "/run/leasekeeper/out")
REFUSED = "the token would be saved in the same volume as /run/leasekeeper/"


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


def add_private_volume(agent):
    private = agent.scratch.folder(f"{agent.name}-private", 0, 0o700)
    contain(agent, f"mkdir /run/leasekeeper.state; mount -n --bind {private} /run/leasekeeper.state")
    return private


def logins_in(directory):
    return [parent for parent, _, names in os.walk(directory) if "tokens.json" in names]


@pytest.mark.parametrize("text", [pytest.param(SOCKET + TEMPLATE, marks=pytest.mark.quick), SHARED_TEMPLATE],
                         ids=["socket", "template"])
def test_token_is_not_saved_in_a_volume_that_an_application_may_mount(agent, text):
    agent.configure(text, state_dir=False)
    assert agent.run("-check") == 1 and agent.run() == 1
    assert REFUSED in agent.log() and not list(agent.volume.iterdir())


def test_second_mount_of_the_volume_is_recognized(agent):
    contain(agent, "mkdir /run/app; mount -n --bind /run/leasekeeper /run/app")
    agent.configure(TEMPLATE.replace("@/out", "/run/app/out"), state_dir=False)
    assert agent.run() == 1 and "the same volume as /run/app/out" in agent.log()


@pytest.mark.parametrize(("more", "text"), [
    ("true", TEMPLATE),
    ("mkdir -p /run/systemd/system", SHARED_TEMPLATE),
    ("umount -n /run/leasekeeper", SHARED_TEMPLATE),
    ("export CI=true", SHARED_TEMPLATE),
], ids=["private volume", "host", "tmpfs on /run", "no saved login"])
def test_other_agents_start(agent, more, text):
    contain(agent, more).configure(text, state_dir=False).start()


@pytest.mark.parametrize("has_login", [False, True])
def test_private_directory_is_the_first_remedy(agent, vault, has_login):
    if has_login:
        agent.configure(TEMPLATE, state_dir=False).start().stop()
    private = add_private_volume(agent)
    agent.configure(SOCKET + TEMPLATE, state_dir=False).start().stop()
    agent.start()
    assert bool(logins_in(agent.volume)) == has_login != bool(logins_in(private))
    assert vault.model.counts["login"] == 1


@pytest.mark.parametrize("has_login", [False, True])
@pytest.mark.parametrize(("mount", "reason"), [
    ("-t tmpfs -o mode=1777 none", "other users may write to it"),
    ("-t tmpfs -o mode=0700,uid=100 none", "it belongs to another user"),
    ("-t tmpfs -o mode=0700,ro none", "the agent cannot write to it"),
    ("--bind /var/lib", "it is not on a tmpfs"),
], ids=["mode", "owner", "read-only", "disk"])
def test_unusable_private_directory_is_refused_before_a_reboot_too(agent, vault, has_login, mount, reason):
    if has_login:
        agent.configure(TEMPLATE, state_dir=False).start().stop()
    contain(agent, f"mkdir /run/leasekeeper.state; mount -n {mount} /run/leasekeeper.state")
    assert agent.configure(SOCKET + TEMPLATE, state_dir=False).run() == 1
    assert REFUSED in agent.log() and f"/run/leasekeeper.state cannot be used, because {reason}" in agent.log()
    contain(agent, "mkdir /run/leasekeeper.state; mount -nt tmpfs -o mode=0700 none /run/leasekeeper.state").start()
    assert vault.model.counts["login"] == 1


def test_stated_directory_is_the_second_remedy_and_keeps_the_login(agent, vault):
    agent.configure(TEMPLATE, state_dir=False).start().stop()
    assert agent.configure(SHARED_TEMPLATE, state_dir=False).run() == 1
    remedy = re.search(r'set (state_dir = "[^"]+")', agent.log())[1]
    agent.configure(SHARED_TEMPLATE + remedy, state_dir=False).start()
    assert vault.model.counts["login"] == 1


def test_revoking_stop_does_not_prevent_the_upgrade(agent):
    agent.configure(TEMPLATE + 'on_stop = "revoke"', state_dir=False).start().stop()
    assert list(agent.volume.glob("state-*")) and not logins_in(agent.volume)
    private = add_private_volume(agent)
    agent.configure(SOCKET + TEMPLATE, state_dir=False).start().stop()
    shutil.rmtree(next(agent.volume.glob("state-*")))
    agent.start()
    assert logins_in(private) and not logins_in(agent.volume)


def create_state_directory(agent):
    """Return the name of the default directory, which the refusal shows."""
    assert agent.configure(SOCKET + TEMPLATE, state_dir=False).run() == 1
    name = re.search(r'set state_dir = "/run/leasekeeper/([^"]+)"', agent.log())[1]
    (agent.volume / name).mkdir()
    return name


@pytest.mark.parametrize("has_login", [False, True])
def test_state_directory_that_is_a_mount_must_be_stated(agent, vault, has_login):
    name = create_state_directory(agent)
    own, private = (agent.scratch.folder(f"{agent.name}-{kind}", 0, 0o700) for kind in ("own", "private"))
    contain(agent, f"mount -n --bind {own} /run/leasekeeper/{name}; "
                   f"mkdir /run/leasekeeper.state; mount -n --bind {private} /run/leasekeeper.state")
    if has_login:
        agent.configure(TEMPLATE, state_dir=False).start().stop()
    assert agent.configure(SOCKET + TEMPLATE, state_dir=False).run("-check") == 1 and agent.run() == 1
    remedy = re.search(r'is a mount of its own; set (state_dir = "[^"]+") if only this container', agent.log())[1]
    agent.configure(SOCKET + TEMPLATE + remedy, state_dir=False).start()
    assert logins_in(own) and vault.model.counts["login"] == 1


def test_unreadable_state_directory_is_not_to_be_removed(agent):
    name = create_state_directory(agent)
    os.chown(agent.volume / name, 100, 100)
    (agent.volume / name).chmod(0o700)
    add_private_volume(agent)
    agent.before += ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    assert agent.run() == 1
    assert "belongs to user 100" in agent.log() and f"remove /run/leasekeeper/{name}" not in agent.log()


def test_state_directory_that_no_agent_has_used_must_be_removed(agent):
    name = create_state_directory(agent)
    private = add_private_volume(agent)
    assert agent.run() == 1
    assert f"remove /run/leasekeeper/{name} and do not create it before a start" in agent.log()
    (agent.volume / name).rmdir()
    agent.start()
    assert logins_in(private) and not logins_in(agent.volume)


@pytest.mark.parametrize("uid", [0, 100])
def test_check_as_root_names_the_only_user_who_can_start(agent, uid):
    contain(agent, f"mkdir /run/leasekeeper.state; mount -nt tmpfs -o mode=0700,uid={uid} none /run/leasekeeper.state")
    assert agent.configure(SOCKET + TEMPLATE, state_dir=False).run("-check") == 0
    assert (f"/run/leasekeeper.state belongs to user {uid}, and only that user" in agent.log()) == (uid != 0)


def test_private_directory_needs_noswap_if_the_volume_has_it(agent):
    # A ramfs is never swapped either, and unlike noswap it does not need Linux 6.4.
    mounts = "mount -nt ramfs none /run/leasekeeper; mkdir /run/leasekeeper.state; "
    mounts += "mount -nt {} -o mode=0700 none /run/leasekeeper.state"
    assert contain(agent, mounts.format("tmpfs")).configure(SOCKET + TEMPLATE, state_dir=False).run() == 1
    assert "/run/leasekeeper.state cannot be used, because it lacks the mount option noswap" in agent.log()
    contain(agent, mounts.format("ramfs")).start()
