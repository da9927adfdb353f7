"""If DIR.state exists, the default state is there, and DIR, which containers mount for its socket, has only a link to it."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.quick

SOCKET = 'listener "unix" { address = "RUN/agent.sock"  ROLE }\n'


@pytest.fixture
def vault():
    with FakeVault(tls=False) as made:
        yield made


def with_private_directory(agent, text=TEMPLATE):
    agent.private = Path(agent.scratch.folder(os.path.basename(agent.run_dir) + ".state", agent.uid, 0o755))
    agent.env = {"RUNTIME_DIRECTORY": f"{agent.run_dir}:{agent.private}"}
    return agent.configure(SOCKET.replace("RUN", agent.run_dir).replace("ROLE", "") + text, state_dir=False)


@pytest.fixture
def agent(scratch, vault):
    made = with_private_directory(Agent(scratch, vault.address))
    yield made
    made.stop()


def logins_in(directory):
    """Like a container's mount, os.walk() follows no link."""
    return [Path(parent, "tokens.json") for parent, _, names in os.walk(directory) if "tokens.json" in names]


def link_of(agent):
    (link,) = Path(agent.run_dir).glob("state*")
    return link


def test_login_is_outside_the_sockets_directory_and_survives_a_restart(agent, vault):
    agent.edit("after_reading = false", "after_reading = true")
    agent.start().stop(signal.SIGKILL)
    assert not logins_in(agent.run_dir) and logins_in(agent.private) == [(link_of(agent) / "tokens.json").resolve()]
    assert link_of(agent).stat().st_mode & 0o777 == 0o700
    agent.start()
    assert vault.model.counts["login"] == 1
    assert agent.check("-check=live").returncode == 0


def test_check_accepts_a_state_dir_that_is_a_link(agent):
    agent.state.symlink_to(agent.private)
    agent.configure(TEMPLATE)
    assert agent.check().returncode == 0


@pytest.mark.parametrize("pattern", ["DIR/state*", "DIR/.state*", "DIR.state/*"])
def test_deleting_a_link_or_the_target_discards_the_state(agent, vault, pattern):
    agent.start().stop()
    subprocess.run(f"rm -r {pattern.replace('DIR', agent.run_dir)}", shell=True, check=True)
    agent.start()
    assert vault.model.counts["login"] == 2
    assert not logins_in(agent.run_dir) and len(logins_in(agent.private)) == 1


@pytest.mark.ci(reason="it waits ten seconds for the agent to restore its state")
def test_running_agent_restores_a_deleted_link_and_keeps_out_a_second_agent(agent, vault):
    agent.start()
    link = link_of(agent)
    agent.process.popen.send_signal(signal.SIGSTOP)
    link.unlink()
    second = agent.command(f"-config={agent.config_file}")
    agent.process.popen.send_signal(signal.SIGCONT)
    assert "another leasekeeperd is using" in second.stdout and len(logins_in(agent.private)) == 1
    agent.wait_log("had disappeared")
    wait_until("the login to be saved again", (link / "tokens.json").exists)
    agent.stop(signal.SIGKILL)
    agent.start()
    assert not logins_in(agent.run_dir) and vault.model.counts["login"] == 1


def test_saved_login_is_not_moved(agent, vault):
    agent.private.rmdir()
    agent.start().stop()
    agent.private.mkdir(0o755)
    agent.start()
    assert vault.model.counts["login"] == 1 and len(logins_in(agent.run_dir)) == 1 and not list(agent.private.iterdir())


@pytest.mark.parametrize("flaw", ["state_dir is set", "open to others", "a link",
                                  pytest.param("another owner", marks=pytest.mark.root)])
def test_unsuitable_directory_is_not_used(agent, scratch, flaw):
    if flaw == "state_dir is set":
        agent.configure(agent.blocks[0])
    elif flaw == "open to others":
        agent.private.chmod(0o1777)
    elif flaw == "a link":
        agent.private.rmdir()
        agent.private.symlink_to(scratch.folder(f"{agent.name}-elsewhere", agent.uid, 0o755))
    else:
        os.chown(agent.private, scratch.ids.agent, -1)
    agent.start()
    assert len(logins_in(agent.run_dir)) == 1 and not list(agent.private.iterdir())


@pytest.mark.root
@pytest.mark.parametrize("mounts", ["mount --bind -o ro {private} {private}", "mount -t ramfs -o mode=0700 none {run}"],
                         ids=["read-only", "only the first is never swapped"])
def test_mounts_can_make_the_directory_unsuitable(scratch, vault, mounts):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs a mount namespace")
    agent = with_private_directory(Agent(scratch, vault.address, user=0), TEMPLATE)
    script = mounts.format(private=agent.private, run=agent.run_dir) + f' && "$@" && test -f {agent.run_dir}/state*/tokens.json'
    agent.before, agent.prefix = ["unshare", "--mount", "sh", "-c", script, "sh"], []
    assert agent.run("-exit-after-auth") == 0 and not list(agent.private.iterdir())


def test_templates_and_commands_see_only_the_first_directory(agent):
    template = ('template { destination = "${env.RUNTIME_DIRECTORY}/out"  contents = "a"\n'
                'command = ["sh", "-c", "echo $RUNTIME_DIRECTORY >@/seen"] }')
    agent.configure(template, state_dir=False).launch()
    assert agent.wait_file("seen") == [agent.run_dir] and agent.read("out") == "a"


def test_template_cannot_read_the_state_by_its_real_path(agent):
    agent.start().stop()
    (tokens,) = logins_in(agent.private)
    agent.configure(f'template {{ destination = "@/copy"  contents = "{{{{ file `{tokens}` }}}}" }}', state_dir=False).launch()
    agent.wait_log("inside the agent's state_dir")
    assert not agent.read("copy")


@pytest.mark.root
def test_check_by_root_accepts_the_link_and_a_socket_for_containers_beside_it(scratch, vault):
    agent = with_private_directory(Agent(scratch, vault.address, user=scratch.ids.agent))
    agent.start().stop()
    agent.edit('agent.sock"', 'agent.sock"  role = "consumers_only"')
    assert "cannot be used" not in (output := agent.check().stdout) and "can read the Vault token" not in output, output
    link_of(agent).unlink()
    shutil.rmtree(agent.private)
    assert "can read the Vault token" in agent.check().stdout
