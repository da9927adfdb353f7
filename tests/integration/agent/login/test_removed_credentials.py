"""The agent deletes a credential that would have survived a reboot only if it is told to, and then logs that."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from scene import secret
from servers import wait_until

NOTICE = "removed after reading, so a login after a reboot needs a new file"
APPROLE = 'role_id_file_path = "@/role-id" secret_id_file_path'
PASSWORD = 'username = "app" password_file_path'
JWT = 'role = "app" path'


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
    ("ldap", PASSWORD, "remove_password_after_reading")], ids=["approle", "jwt", "ldap"])
def test_removal_is_logged_once_with_the_setting_that_prevents_it(scene, file, method, keys, setting):
    deliver(scene, file, "first.made-up.value")
    agent = start(scene, file, method, f"{setting} = true {keys}")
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


@pytest.mark.quick
@pytest.mark.parametrize(("method", "keys"), [("approle", APPROLE), ("userpass", PASSWORD), ("jwt", JWT)],
                         ids=["approle", "userpass", "jwt"])
def test_credential_on_a_disk_logs_in_after_a_reboot(scene, file, method, keys):
    deliver(scene, file, "made-up")
    agent = start(scene, file, method, keys)
    scene.stop()
    assert file.exists() and "after reading" not in agent.log()
    shutil.rmtree(agent.state)
    start(scene, file, method, keys)
    assert scene.count(f"auth/{method}/login" + "/app" * (method == "userpass")) == 2


@pytest.mark.parametrize("place", ["tmpfs", "CI", "compatibility mode"])
def test_jwt_that_is_delivered_for_each_start_is_deleted(scene, file, place):
    if place == "tmpfs":
        file = scene.agent.dir / "jwt"
    elif place == "CI":
        scene.agent.env["CI"] = "true"
    else:
        scene.agent.words = ["agent"]
    deliver(scene, file, "first.made-up.value")
    agent = start(scene, file, "jwt", JWT)
    assert not file.exists()
    assert "is on a disk" not in agent.check().stdout


def test_saved_jwt_outlives_a_file_that_an_earlier_release_removed(scene, file):
    deliver(scene, file, "first.made-up.value")
    start(scene, file, "jwt", f"remove_jwt_after_reading = true {JWT}")
    scene.stop()
    agent = start(scene, file, "jwt", JWT)
    for _ in range(2):
        assert scene.ask("POST", "relogin").status == 200
    assert "to delete it, set remove_jwt_after_reading" in agent.check().stdout


@pytest.mark.root
def test_credential_stays_until_the_state_has_its_copy(scene, file):
    state = scene.agent.state
    state.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size=64k,mode=0700,uid={scene.agent.uid}", "tmpfs", state], check=True)
    try:
        (state / "filler").write_bytes(bytes(64 * 1024))
        deliver(scene, file, "made-up")
        start(scene, file, keys=f"remove_secret_id_file_after_reading = true {APPROLE}")
        assert file.exists()
        (state / "filler").unlink()
        assert scene.ask("POST", "relogin").status == 200
        wait_until("the removal", lambda: not file.exists())
        scene.stop()
    finally:
        subprocess.run(["umount", "-l", state], check=True)


def test_link_in_memory_does_not_get_a_password_on_a_disk_deleted(scene, file):
    deliver(scene, file, "made-up")
    link = scene.agent.dir / "password"
    link.symlink_to(file)
    start(scene, link, "ldap", f"remove_password_follows_symlinks = true {PASSWORD}")
    assert file.exists()


def test_saved_password_outlives_a_file_that_an_earlier_release_removed(scene, file):
    deliver(scene, file, "made-up")
    start(scene, file, "ldap", f"remove_password_after_reading = true {PASSWORD}")
    scene.stop()
    agent = start(scene, file, "ldap", PASSWORD)
    for _ in range(2):
        assert scene.ask("POST", "relogin").status == 200
    advice = f"{file} is on a disk, so a new file there stays after reading; to delete it, set remove_password_after_reading"
    assert advice in agent.check().stdout
    deliver(scene, file, "made-up")
    assert advice not in agent.check().stdout


def test_compatibility_mode_removes_a_secret_id_from_a_disk(scene, file):
    deliver(scene, file, "made-up")
    scene.agent.words = ["agent"]
    start(scene, file)
    assert not file.exists()


def test_nobody_is_advised_to_keep_a_spent_wrapping_token(scene, file):
    deliver(scene, file, scene.model.wrap("made-up"))
    agent = start(scene, file, keys=f'secret_id_response_wrapping_path = "{scene.model.wrap_path}" {APPROLE}')
    assert f"{file}: {NOTICE}\n" in agent.log()


def test_file_that_cannot_be_removed_gets_no_notice(scene, file):
    deliver(scene, file, "made-up")
    file.parent.chmod(0o500)
    agent = start(scene, file, keys=f"remove_secret_id_file_after_reading = true {APPROLE}")
    assert "cannot be removed after reading" in agent.log() and NOTICE not in agent.log()


def test_file_in_memory_gets_no_notice(scene):
    file = scene.agent.dir / "secret-id"
    assert NOTICE not in start(scene, file).log() and not file.exists()
