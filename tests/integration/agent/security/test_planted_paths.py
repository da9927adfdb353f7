"""Whatever an application plants where the agent reads or writes, it neither reaches the agent's files nor stops the agent."""

import json
import os
import stat
import subprocess

import pytest
from daemons import Agent
from agent_support import snapshot
from vault import FakeVault

pytestmark = pytest.mark.root

APP = 64444
PRIVATE = "for the agent only"
USER = "{{ (secret `database/creds/db`).Data.username }}"
NEEDS_MOUNTS = pytest.mark.skipif(subprocess.run(["unshare", "--mount", "true"], check=False, capture_output=True).returncode != 0,
                                  reason="needs a mount namespace")


def template(contents, destination="@/out", keys=""):
    return f'template {{\n contents = "{contents}"\n destination = "{destination}"\n required = false\n {keys}\n}}\n'


def block(output):
    return f'secret "db" {{\n path = "database/creds/db"\n required = false\n {output}\n}}\n'


# Each makes the agent use the path PATH.
USES = {
    "destination": template(USER, "PATH"),
    "destination in place": template(USER, "PATH", "in_place = true"),
    "parent directory": template(USER, "PATH/new/out"),
    "backup": template(USER, "PATH", "backup = true"),
    "writeToFile": template(USER + "{{ writeToFile `PATH` `` `` `0644` `text` }}"),
    "writeToFile in place": template(USER + "{{ writeToFile `PATH` `` `` `0644` `text` }}", keys="in_place = true"),
    "writeToFile appending": template(USER + "{{ writeToFile `PATH` `` `` `0644` `append` `text` }}"),
    "file": template(USER + "{{ file `PATH` | base64Encode | base64Decode }}"),
    "pkiCert": template("{{ with pkiCert `pki/issue/web` `common_name=a.test` }}{{ .Cert }}{{ .Key }}{{ end }}", "PATH"),
    "file block": block('file "PATH" { in_place = true }'),
    "log_file": 'log_file = "PATH"\n',
    "pid_file": 'pid_file = "PATH"\n',
}


def link(agent, path):
    path.symlink_to(agent.dir / "private/tokens.json")


def link_to_directory(agent, path):
    path.symlink_to(agent.dir / "private")
    return path / "tokens.json"


def hard_link(agent, path):
    os.link(agent.dir / "private/tokens.json", path)


def fifo(_agent, path):
    os.mkfifo(path)


def device(_agent, path):
    os.mknod(path, stat.S_IFCHR | 0o666, os.makedev(1, 5))


def directory(_agent, path):
    path.mkdir()


def huge_file(_agent, path):
    with path.open("wb") as f:
        f.truncate(100 << 20)


def second_mount(agent, path):
    path.mkdir()
    agent.state.mkdir(mode=0o700)
    (agent.state / "private").write_text(PRIVATE)
    agent.prefix += ["unshare", "--mount", "sh", "-c", f'mount --bind {agent.state} {path} && exec "$@"', "sh"]
    return path / "private"


@pytest.fixture(scope="module")
def vault():
    with FakeVault(tls=False) as started:
        yield started


@pytest.fixture
def agent(scratch, vault):
    made = Agent(scratch, vault.address)
    (made.dir / "private").mkdir(mode=0o700)
    (made.dir / "private/tokens.json").write_text(PRIVATE)
    (made.dir / "private/tokens.json").chmod(0o600)
    (made.dir / "app").mkdir()
    os.chown(made.dir / "app", APP, APP)
    yield made
    made.stop()


def small_files(agent):
    """Return the files that the application could get, except for links to the private file."""
    private = (agent.dir / "private/tokens.json").stat().st_ino
    found = [(path, path.lstat()) for path in [agent.dir / "out", *(agent.dir / "app").rglob("*")] if os.path.lexists(path)]
    return [path for path, st in found if stat.S_ISREG(st.st_mode) and st.st_ino != private and st.st_size < 1 << 20]


@pytest.mark.parametrize("use", USES)
@pytest.mark.parametrize("plant", [link, link_to_directory, hard_link, fifo, device, directory, huge_file,
                                   pytest.param(second_mount, marks=NEEDS_MOUNTS)])
def test_planted_object_leads_nowhere(agent, plant, use):
    planted = agent.dir / "app/planted"
    path = plant(agent, planted) or planted
    if plant is not hard_link:
        os.lchown(planted, APP, APP)
    before = snapshot(agent.dir / "private")
    agent.configure(USES[use].replace("PATH", str(path)) + template(USER, "@/last"))
    status = agent.run("-exit-after-auth")
    assert status == 0 and agent.read("last") or status == 1 and str(path) in agent.log(), agent.log()
    assert snapshot(agent.dir / "private") == before
    assert [path for path in small_files(agent) if PRIVATE in path.read_text()] == []
    assert plant is not second_mount or (agent.state / "private").read_text() == PRIVATE and not list(agent.state.glob("*.bak"))


def test_link_to_a_file_of_the_same_user_is_read(agent):
    (agent.dir / "app/release").mkdir()
    (agent.dir / "app/release/settings").write_text("its own")
    (agent.dir / "app/current").symlink_to("release")
    for name in ("release/settings", "current"):
        os.lchown(agent.dir / "app" / name, APP, APP)
    assert agent.configure(template("{{ file `@/app/current/settings` }}")).run("-exit-after-auth") == 0
    assert agent.read("out") == "its own"


def test_link_of_the_application_to_dev_null_is_replaced(agent):
    (agent.dir / "app/out").symlink_to("/dev/null")
    os.lchown(agent.dir / "app/out", APP, APP)
    assert agent.configure(template("text", "@/app/out")).run("-exit-after-auth") == 0
    assert agent.read("app/out") == "text"


def test_file_that_is_too_large_to_back_up_is_replaced(agent):
    huge_file(agent, agent.dir / "app/out")
    assert agent.configure(template("text", "@/app/out", "backup = true")).run("-exit-after-auth") == 0
    assert agent.read("app/out") == "text"


def test_fifo_in_place_of_the_log_does_not_stop_a_reload(agent):
    agent.configure('log_file = "@/app/log"\nlistener "unix" { address = "@/agent.sock" }\n' + template(USER)).start()
    (agent.dir / "app/log").unlink()
    fifo(agent, agent.dir / "app/log")
    os.chown(agent.dir / "app/log", APP, APP)
    assert "log_file cannot be opened" in json.dumps(agent.ask("POST", "reload").json())


@NEEDS_MOUNTS
@pytest.mark.parametrize("output", [template(USER, "@/app/out"), block('file "@/app/out" { }').replace("false", "true")],
                         ids=["template", "file block"])
def test_file_that_is_a_mount_point_is_written_in_place(agent, output):
    for name in ("host", "app/out"):
        (agent.dir / name).write_text("old " * 100)
    agent.prefix += ["unshare", "--mount", "sh", "-c", f'mount --bind {agent.dir}/host {agent.dir}/app/out && exec "$@"', "sh"]
    assert agent.configure(output).run("-exit-after-auth") == 0, agent.log()
    assert agent.read("host") and "old" not in agent.read("host")
