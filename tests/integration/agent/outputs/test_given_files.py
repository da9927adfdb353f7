"""An unprivileged agent that has only CAP_CHOWN gives its files to another user."""

import os
import signal
import subprocess
from pathlib import Path

import pytest
from capabilities import with_cap_chown
from lease_support import CALM
from servers import wait_until

pytestmark = [pytest.mark.vault, pytest.mark.root]
READER = 4242


def agent_with_cap_chown(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.prefix = with_cap_chown(agent.prefix)
    return agent


def test_keys_belong_to_their_reader_and_old_ones_are_removed(stand):
    agent = agent_with_cap_chown(stand)
    out = Path(agent.out)
    agent.config.tls_extra = f'directory "{out}/tls" {{ user = "{READER}" }}  file "{out}/tls.pem" {{ user = "{READER}" }}'
    agent.config.top_extra = f'template {{ destination = "{out}/text"  contents = "x"  user = "{READER}"  perms = "0600" }}'
    agent.start()
    for name, mode in {"tls": 0o500, "tls/key.pem": 0o400, "tls.pem": 0o400, "text": 0o600}.items():
        status = (out / name).stat()
        assert (status.st_uid, status.st_mode & 0o777) == (READER, mode), name
    for _ in range(3):  # The agent cannot read the directory, so each start replaces it.
        before = os.readlink(out / "tls")
        agent.stop()
        agent.launch().wait_ready()
        assert os.readlink(out / "tls") != before
    assert len({key.resolve() for key in out.glob(".tls.*/key.pem")}) == 2
    agent.config.tls_extra = ""
    agent.write_config()
    agent.process.popen.send_signal(signal.SIGHUP)
    wait_until("the keys to be removed", lambda: os.listdir(out) == ["text"])


def test_failed_write_leaves_no_key_in_a_sticky_directory(stand):
    agent = agent_with_cap_chown(stand)
    shared = Path(agent.scratch.folder(f"{agent.name}-shared", 0, 0o1777))
    agent.config.tls_extra = f'file "{shared}/tls.pem" {{ user = "{READER}" }}'
    agent.start(ready=False).wait_log("Operation not permitted")
    agent.stop()
    assert os.listdir(shared) == []


def test_error_of_a_template_names_the_missing_capability(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.config.top_extra = f'template {{ destination = "{agent.out}/text"  contents = "x"  user = "{READER}" }}'
    agent.start(ready=False).wait_log("give the agent CAP_CHOWN")


REPLACED = "was replaced instead of being written in place"
IN_PLACE = {
    "file block": 'file "{file}" {{ in_place = true  perms = "0400"  {user} }}',
    "template": 'template {{ destination = "{file}"  contents = "new"  in_place = true  perms = "0400"  {user} }}',
}


def write_over(stand, output, owner, user=f'user = "{READER}"', links=1):
    """Let an agent write in place over a file of `owner` (None: the agent). Return the agent, the path, and the old file, opened."""
    agent = agent_with_cap_chown(stand)
    file = Path(agent.out) / "file"
    file.write_text("old")
    file.chmod(0o400)
    os.chown(file, file.parent.stat().st_uid if owner is None else owner, -1)
    for n in range(1, links):
        os.link(file, f"{file}.{n}")
    old = file.open()
    setattr(agent.config, "top_extra" if output == "template" else "tls_extra", IN_PLACE[output].format(file=file, user=user))
    return agent.start(), file, old


@pytest.mark.parametrize("output", IN_PLACE)
@pytest.mark.parametrize("owner", [READER, None], ids=["given away", "taken back before a crash"])
def test_file_of_the_configured_user_is_written_in_place(stand, output, owner):
    agent, file, old = write_over(stand, output, owner)
    with old:
        assert old.read() == file.read_text() != "old"
    assert (file.stat().st_uid, file.stat().st_mode & 0o777) == (READER, 0o400)
    assert REPLACED not in agent.log()


@pytest.mark.parametrize("output", IN_PLACE)
@pytest.mark.parametrize("case", [{"owner": READER + 1}, {"owner": READER, "links": 2}, {"owner": READER, "user": ""}],
                         ids=["other owner", "two links", "no configured user"])
def test_any_other_file_is_replaced_with_a_warning(stand, output, case):
    agent, file, old = write_over(stand, output, **case)
    with old:
        assert (old.read(), os.fstat(old.fileno()).st_uid) == ("old", case["owner"])
    assert file.read_text() != "old"
    assert REPLACED in agent.log()


FIXED = {
    "file block": 'secret "s" {{ path = "kv/app"  file "{file}" {{ format = "raw"  field = "p"  user = "{user}" }} }}',
    "template": 'template {{ destination = "{file}"  contents = "{{{{ (secret `kv/app`).Data.p }}}}"  user = "{user}" }}',
}


def file_in_fixed_directory(scene, output, owner, has_cap_chown=True):
    """Configure an output whose file already exists, in a directory that the agent cannot write."""
    agent = scene.agent
    file = Path(scene.scratch.folder(f"{agent.name}-fixed", 0, 0o755), "file")
    file.touch(0o400)
    os.chown(file, owner, -1)
    if has_cap_chown:
        agent.prefix = with_cap_chown(agent.prefix)
    scene.model.kv["kv/app"] = {"p": "one"}
    agent.configure(output.format(file=file, user=READER)).write_credentials()
    return file


@pytest.mark.parametrize("output", FIXED)
def test_file_in_a_fixed_directory_gets_every_value(scene, output):
    agent, file = scene.agent, file_in_fixed_directory(scene, FIXED[output], scene.agent.uid)
    for _ in range(2):  # The file first belongs to the agent, and then to its reader.
        before = file.stat()
        assert agent.run("-check=live") == 3, agent.log()
        assert file.stat().st_ctime_ns == before.st_ctime_ns
        scene.relaunch()
        for value in ("two", "three"):
            scene.model.kv["kv/app"] = {"p": value}
            assert agent.ask("POST", "rotate").status == 202
            wait_until("the new value", lambda value=value: file.read_text() == value)
        assert agent.stop() == 0
        assert (file.stat().st_uid, file.stat().st_mode & 0o777) == (READER, 0o400)


def test_sink_in_a_fixed_directory_is_written(scene):
    file = file_in_fixed_directory(scene, 'api_proxy {{ use_auto_auth_token = true }}', READER)
    scene.agent.words = ["agent"]
    scene.agent.edit("auto_auth {", f'auto_auth {{ sink "file" {{ config = {{ path = "{file}"  owner = {READER} }} }}').launch()
    wait_until("the placeholder", file.read_text)
    assert file.stat().st_uid == READER


@pytest.mark.parametrize("obstacle", ["other owner", "two links", "no capability", "read-only mount"])
def test_check_and_agent_refuse_the_same_files_in_a_fixed_directory(scene, request, obstacle):
    owner = READER + (obstacle == "other owner")
    file = file_in_fixed_directory(scene, FIXED["file block"], owner, obstacle != "no capability")
    if obstacle == "two links":
        os.link(file, f"{file}.2")
    if obstacle == "read-only mount":
        subprocess.run(["mount", "--bind", "-r", file, file], check=True)
        request.addfinalizer(lambda: subprocess.run(["umount", "-l", file], check=True))
    assert scene.agent.run("-check=live") == 1
    assert "cannot write it" in scene.agent.log()
    scene.agent.launch().wait_log("the previous file is kept")
    assert scene.agent.stop() == 0
    assert (file.read_text(), file.stat().st_uid) == ("", owner)
