"""state_dir names a directory that other programs use."""

import os
import stat
import subprocess

import pytest

from daemons import bin_dir
from scene import secret

DB = secret("db")
LOGIN = "auth/approle/login"
FOREIGN = '{"owner": "application"}'


def share(agent, mode, *names):
    agent.state.mkdir(exist_ok=True)
    for name in names:
        (agent.state / name).write_text(FOREIGN)
        agent.ids.give(agent.state / name, agent.uid, 0o644)
    agent.ids.give(agent.state, agent.uid, mode)
    agent.state.chmod(mode)


@pytest.mark.quick
@pytest.mark.parametrize(("mode", "names"), [(0o1777, ["sessions.db", "tokens.json"]), (0o755, ["app.pid", "hooks-deploy.json"])])
def test_shared_directory_keeps_its_mode_and_files(scene, mode, names):
    share(scene.agent, mode, *names)
    agent = scene.start(DB, 'on_stop = "revoke"\n')
    scene.stop()
    assert not scene.model.leases and "the state is removed" in agent.log()
    assert stat.S_IMODE(agent.state.stat().st_mode) == mode
    assert {path.name: path.read_text() for path in agent.state.rglob("*") if path.is_file() and path.name != "lock"} \
        == dict.fromkeys(names, FOREIGN)


def test_state_moves_down_at_the_start_after_its_directory_was_opened(scene):
    agent = scene.start(DB)
    share(agent, 0o1777, "sessions.db")
    assert "in its subdirectory leasekeeper-state" in agent.check().stdout
    assert scene.ask("POST", "reload").status == 200
    scene.stop()
    scene.start(DB)
    assert (scene.count(LOGIN), len(scene.model.leases)) == (1, 1)
    assert sorted(os.listdir(agent.state)) == ["leasekeeper-state", "sessions.db"]
    assert "subdirectory" not in agent.check().stdout


def test_operator_socket_follows_the_state(scene):
    agent = scene.agent
    share(agent, 0o1777, "sessions.db")
    agent.config = None
    agent.configure('secret "db" { path = "database/creds/db" file "@/out" { } }').write_credentials()
    socket = agent.state / "leasekeeper-state/operator.sock"
    agent.launch().wait_log(f"the operators' socket is {socket}")
    subprocess.run([os.path.join(bin_dir(), "leasekeeper"), "-socket", socket, "status"], check=True, capture_output=True)
    scene.stop()
    assert not socket.exists()
