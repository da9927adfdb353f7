"""The log says when the agent deletes a credential that would have survived a reboot."""

import subprocess
import tempfile
from pathlib import Path

import pytest

from scene import secret
from servers import wait_until

NOTICE = "removed after reading, so a login after a reboot needs a new file"
APPROLE = 'role_id_file_path = "@/role-id" secret_id_file_path'


@pytest.fixture
def file(scene):
    """A path on a disk, in a directory of the agent's user."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        if subprocess.check_output(["stat", "-f", "-c", "%T", directory], text=True).strip() in ("tmpfs", "ramfs"):
            pytest.skip("/var/tmp is not on a disk")
        scene.agent.ids.give(directory, scene.agent.uid, 0o700)
        yield Path(directory, "credential")


def deliver(scene, file, text):
    staged = file.with_suffix(".new")
    staged.write_text(text)
    scene.agent.ids.give(staged, scene.agent.uid, 0o600)
    staged.rename(file)


def start(scene, file, method="approle", keys=APPROLE):
    """`keys` ends with the key that names the file. The fake Vault accepts any credential."""
    logins = [{"client_token": scene.model.add_token(), "accessor": name, "lease_duration": 3600} for name in "abc"]
    scene.vault.script(f"auth/{method}/login*", [{"status": 200, "body": {"auth": auth}} for auth in logins])
    scene.agent.login.block = f'method "{method}" {{ config {{ {keys} = "{file}" }} }}'
    return scene.start(secret("app", "kv/notes/dbinfo"))


@pytest.mark.parametrize(("method", "keys", "setting"), [
    ("approle", APPROLE, "remove_secret_id_file_after_reading"),
    ("jwt", 'role = "app" path', "remove_jwt_after_reading"),
    ("ldap", 'username = "app" password_file_path', "remove_password_after_reading")], ids=["approle", "jwt", "ldap"])
def test_removal_is_logged_once_with_the_setting_that_prevents_it(scene, file, method, keys, setting):
    deliver(scene, file, "first.made-up.value")
    agent = start(scene, file, method, keys)
    assert f"{file}: {NOTICE}; to keep the file, set {setting} = false" in agent.log()
    deliver(scene, file, "second.made-up.value")
    assert scene.ask("POST", "relogin").status == 200
    wait_until("the second removal", lambda: not file.exists())
    scene.stop()
    assert agent.log().count(NOTICE) == 1
    deliver(scene, file, "third.made-up.value")
    start(scene, file, method, f"{setting} = false {keys}")
    assert scene.ask("POST", "relogin").status == 200
    assert file.exists() and NOTICE not in agent.log()


def test_nobody_is_advised_to_keep_a_spent_wrapping_token(scene, file):
    deliver(scene, file, scene.model.wrap("made-up"))
    agent = start(scene, file, keys=f'secret_id_response_wrapping_path = "{scene.model.wrap_path}" {APPROLE}')
    assert f"{file}: {NOTICE}\n" in agent.log()


def test_file_that_cannot_be_removed_gets_no_notice(scene, file):
    deliver(scene, file, "made-up")
    file.parent.chmod(0o500)
    agent = start(scene, file)
    assert "cannot be removed after reading" in agent.log() and NOTICE not in agent.log()


def test_file_in_memory_gets_no_notice(scene):
    file = scene.agent.dir / "secret-id"
    assert NOTICE not in start(scene, file).log() and not file.exists()
