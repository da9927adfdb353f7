"""`leasekeeper rotate` and leak.yml fail if a static role keeps an old password. Only the fake Vault can have one at once."""

import os
import pathlib
import shutil
import subprocess
import time

import pytest

from cli import in_pipe
from daemons import bin_dir
from programs import BUILD
from scene import secret
from servers import TOP

ROLE = "database/static-creds/app"
OLD, FRESH = 660, 480  # seconds, on either side of the limit


def set_password(scene, password, age, path=ROLE):
    """Return the time of the change, as status shows it."""
    changed = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - age))
    scene.model.ready[path] = {"data": {"username": "app", "password": password, "ttl": 86400, "rotation_period": 86400,
                                        "last_vault_rotation": f"{changed}.123456789+00:00"}}
    return f"{changed}Z"


def rotate(scene, *names):
    return in_pipe(scene.agent.socket, "rotate", *names)


def test_rotate_fails_until_vault_has_changed_the_password(scene):
    changed = set_password(scene, "leaked-password", OLD)
    scene.start(secret("db", ROLE))
    assert scene.status_of("db")["password_changed_at"] == changed
    done = rotate(scene, "db")
    assert (done.returncode, done.stdout) == (1, "") and changed in done.stderr and "rotate-role" in done.stderr
    assert rotate(scene).returncode == 0, "a rotation of all secrets does not single it out"

    set_password(scene, "second-password", OLD - 30)
    done = rotate(scene, "db")
    assert (done.returncode, done.stderr) == (0, "") and scene.data("db")["data"]["password"] == "second-password"


def test_rotate_accepts_a_new_password_that_the_agent_has_already(scene):
    set_password(scene, "second-password", FRESH)
    scene.start(secret("db", ROLE))
    assert rotate(scene, "db").returncode == 0


def test_copy_in_kv_is_not_a_static_role(scene):
    path = "kv/static-creds/app"
    set_password(scene, "copied-password", OLD, path)
    scene.start(secret("db", path))
    assert "password_changed_at" not in scene.status_of("db") and rotate(scene, "db").returncode == 0


@pytest.mark.slow
def test_playbook_fails_by_the_same_rule(scene, tmp_path):
    """tests/deploy/ansible runs the playbook over SSH, with a real static role."""
    program = shutil.which("ansible-playbook") or BUILD / "ansible-lint/bin/ansible-playbook"
    if not os.path.exists(program):
        pytest.skip("ansible-playbook is not installed")
    set_password(scene, "leaked-password", OLD)
    scene.start(secret("db", ROLE))
    examples = pathlib.Path(TOP, "docs/examples/ansible")
    (tmp_path / "roles").symlink_to(examples / "roles")
    (tmp_path / "leak.yml").write_text((examples / "leak.yml").read_text().replace("/run/leasekeeper/agent.sock", scene.agent.socket))

    def play():
        env = {"PATH": f"{bin_dir()}:/usr/bin:/bin", "HOME": str(tmp_path), "LANG": "C.UTF-8",
               "LEASEKEEPER_SOCKET": scene.agent.socket}
        return subprocess.run([program, "-i", "localhost,", "-c", "local", "-e", "leaked=db ansible_become=false", "leak.yml"],
                              cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    done = play()
    assert done.returncode == 2 and "db is unchanged since" in done.stdout and "write -f database/rotate-role/app" in done.stdout
    for password, age in ("second-password", OLD - 30), ("third-password", FRESH):
        set_password(scene, password, age)
        if age == FRESH:
            assert rotate(scene, "db").returncode == 0
        done = play()
        assert done.returncode == 0, done.stdout
