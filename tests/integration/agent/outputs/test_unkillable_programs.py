"""A command or hook that takes another user's IDs, as under sudo before 1.9.4, survives its timeout. Other actions must still run."""

import json
import os
import shutil
import signal
import tempfile
from pathlib import Path

import pytest
from lease_support import CALM
from servers import wait_until

pytestmark = pytest.mark.root
STRANGER = 4243

# It records its process ID, and hangs until the file "hang" is removed.
PROGRAM = """
import os, sys, time
os.setresuid(*[os.geteuid()] * 3)
os.chdir(sys.argv[1])
with open("runs", "a") as runs:
    print(os.getpid(), file=runs)
while os.path.exists("hang"):
    time.sleep(0.1)
"""

ACTIONS = {
    "command": ("exec {{ command = {hang}  timeout = \"3s\" }}", 'command = "touch {out}/ran"'),
    "hook": ("on_change {{ exec = {hang}  timeout = \"3s\" }}", 'on_change {{ exec = ["/usr/bin/touch", "{out}/ran"] }}'),
}


@pytest.fixture
def site(stand):
    """Yield an agent, the directory of the hanging program, and its command line, which only the agent's user may run."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.prefix = [word for word in agent.prefix if word != "--no-new-privs"]
    home = Path(agent.scratch.folder(f"{agent.name}-stranger", STRANGER, 0o750, gid=agent.uid))
    (home / "hang").touch()
    (home / "runs").touch()
    os.chown(home / "runs", STRANGER, agent.uid)
    # Most hosts mount /dev/shm and /run with nosuid.
    with tempfile.TemporaryDirectory(prefix="leasekeeper-test.", dir="/var/tmp") as directory:
        launcher = shutil.copy("/usr/bin/env", directory)
        for path, mode in ((launcher, 0o4750), (directory, 0o750)):
            os.chown(path, STRANGER, agent.uid)
            os.chmod(path, mode)
        yield agent, home, [launcher, "/usr/bin/python3", "-Ic", PROGRAM, str(home)]
    (home / "hang").unlink(missing_ok=True)


def start(agent, first, second):
    agent.config.top_extra = "\n".join(f'template {{ destination = "{agent.out}/{name}"  contents = "x"  {action} }}'
                                       for name, action in (("a", first), ("b", second)))
    agent.start(ready=False)


def reasons(agent):
    return " ".join(agent.status()["health"]["reasons"])


def assert_repeated_only_after_its_exit(agent, home):
    agent.process.popen.send_signal(signal.SIGHUP)  # A reload retries at once.
    wait_until("the refusal", lambda: "of its previous run cannot be killed" in reasons(agent))
    assert len((home / "runs").read_text().split()) == 1
    (home / "hang").unlink()
    wait_until("the retry to succeed", lambda: agent.status()["health"]["status"] == "ok")
    assert len((home / "runs").read_text().split()) == 2


@pytest.mark.parametrize("kind", ACTIONS)
def test_unkillable_program_delays_only_its_own_retry(site, kind):
    agent, home, hang = site
    start(agent, *(action.format(hang=json.dumps(hang), out=agent.out) for action in ACTIONS[kind]))
    wait_until("the other action", Path(agent.out, "ran").exists)
    pid = int((home / "runs").read_text())
    report = f"timed out, and process {pid} cannot be killed"
    assert report in reasons(agent)
    assert_repeated_only_after_its_exit(agent, home)
    assert agent.log().count(report) == 1
    assert not os.path.exists(f"/proc/{pid}")


def test_command_is_not_repeated_while_its_unkillable_child_lives(site):
    agent, home, hang = site
    shell = ["/bin/sh", "-c", '"$@"; exit', "sh", *hang]
    start(agent, f'exec {{ command = {json.dumps(shell)}  timeout = "3s" }}', "")
    agent.wait_log("timed out")
    assert_repeated_only_after_its_exit(agent, home)
