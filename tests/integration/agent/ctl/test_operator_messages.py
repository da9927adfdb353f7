"""What the leasekeeper command and the log tell an operator about waits, unusable files and unusual responses."""

import os
import re
import subprocess
from datetime import datetime

import pytest
from daemons import bin_dir
from scene import secret
from servers import wait_until

MINT = "database/creds/db"
LAG = {"status": 412, "body": {"errors": ["required index state not present"]}}


def leasekeeper(scene, *words):
    done = subprocess.run([os.path.join(bin_dir(), "leasekeeper"), "-socket", scene.agent.socket, *words],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=60)
    return done.returncode, done.stdout


def warnings(scene):
    return [line for line in scene.agent.log().splitlines() if " warn " in line and "swap" not in line]


def start_and_rotate(scene, grace):
    scene.start(secret("db", MINT, f'grace = "{grace}"'))
    scene.data("db")  # The previous version gets a grace period only if somebody has read it.
    assert leasekeeper(scene, "rotate", "db")[0] == 0


def test_rotate_after_a_revocation_returns_with_a_working_user(scene):
    """While the request is delayed, the status shows version 0, which is not the result."""
    start_and_rotate(scene, "5m")
    scene.model.revoke_all_leases()
    scene.vault.script(MINT, [{"usual": True, "delay": 1}])
    code, output = leasekeeper(scene, "rotate", "db")
    assert (code, output) == (0, f"db: version {scene.versions()['db']}\n")
    assert scene.count(MINT) == 3 and len(scene.model.leases) == 1


def test_rotate_that_removes_a_deleted_secret_succeeds(scene):
    scene.start(secret("app", "kv/notes/dbinfo", 'on_delete = "remove"'))
    scene.vault.script("kv/notes/dbinfo", [{"status": 404, "body": {"errors": []}}] * 100)
    assert leasekeeper(scene, "rotate", "app") == (0, "app: no longer served\n")


def test_rotate_of_a_valid_lease_still_waits_for_the_previous_version(scene):
    start_and_rotate(scene, "5m")
    code, output = leasekeeper(scene, "rotate", "db")
    assert code == 1 and "previous version" in output
    assert int(re.search(r"\((\d+) s\)", output)[1]) <= 297  # The command has waited three seconds for the lookup.
    assert scene.count(MINT) == 2


def test_rotate_blames_the_rate_limit_if_that_outlasts_the_grace_period(scene):
    start_and_rotate(scene, "30s")
    assert "db: waiting for its rate limit (mint_burst)" in leasekeeper(scene, "rotate", "-no-wait", "db")[1]


def assert_names_the_rate_limit(scene, output):
    until = re.search(r"waiting for its rate limit \(mint_burst\), until (\S+)", output)
    assert until, output
    error = datetime.fromisoformat(until[1]) - datetime.fromisoformat(scene.status_of("db")["next_action_at"])
    assert abs(error.total_seconds()) <= 10  # The waits that it could be confused with differ by a minute.


def test_rotate_of_a_revoked_lease_names_the_rate_limit(scene):
    scene.start(secret("db", MINT, "mint_burst = 2"))
    scene.model.revoke_all_leases()
    assert leasekeeper(scene, "rotate", "db")[0] == 0
    scene.model.revoke_all_leases()
    code, output = leasekeeper(scene, "rotate", "db")
    assert code == 1 and "no new version" not in output
    assert_names_the_rate_limit(scene, output)


def test_rotate_of_a_revoked_lease_outwaits_a_short_rate_limit(scene):
    scene.model.lease_ttl = 16  # The rate limit then lasts under ten seconds.
    scene.start(secret("db", MINT, "mint_burst = 1"))
    scene.model.revoke_all_leases()
    assert leasekeeper(scene, "rotate", "db")[0] == 0
    assert len(scene.model.leases) == 1


@pytest.mark.slow
def test_rotate_that_times_out_names_the_rate_limit(scene):
    scene.start(secret("db", MINT))
    scene.vault.script(MINT, [{"status": 200, "body": {"data": None}}])
    code, output = leasekeeper(scene, "rotate", "db")
    assert code == 1 and "no new version after 30 s: " in output
    assert_names_the_rate_limit(scene, output)


def test_grace_that_outlasts_a_lease_is_logged_once(scene):
    def caps():
        return re.findall(r" warn +(\w+): grace is longer than .* after (\S+) s", scene.agent.log())

    scene.model.lease_ttl = 100
    agent = scene.start(secret("db", MINT, 'grace = "10m"'), secret("default"), secret("fits", None, 'grace = "20s"'),
                        secret("static", "kv/notes/dbinfo", 'grace = "1h"'))
    assert leasekeeper(scene, "rotate", "db")[0] == leasekeeper(scene, "reload")[0] == 0
    assert caps() == [("db", "40.0")]
    agent.edit('"10m"', '"5m"')
    assert leasekeeper(scene, "reload")[0] == 0
    wait_until("a line for the new value", lambda: caps() == [("db", "40.0")] * 2)


def test_rotate_names_a_missing_secret_id_file(scene):
    agent = scene.agent.configure(secret("db", MINT))
    agent.write_credentials()
    (agent.dir / "secret-id").unlink()
    agent.launch().wait_log("next try in")
    code, output = leasekeeper(scene, "rotate", "db")
    assert code == 1 and f"db: waiting for a login (last error: {agent.dir}/secret-id" in output, output


def test_relogin_always_warns_of_an_empty_file_but_the_log_only_once(scene):
    agent = scene.start(secret("app", "kv/notes/dbinfo"))
    file, secret_id = agent.dir / "secret-id", agent.read("secret-id")
    warning = f"{file} is empty, so the login used the previously read credentials"
    for emptied in (1, 2):
        file.write_text("")
        for _ in range(2):
            code, output = leasekeeper(scene, "relogin")
            assert code == 0 and warning in output
        assert agent.log().count(f"{file} is empty") == emptied
        file.write_text(secret_id)
        assert "previously read" not in leasekeeper(scene, "relogin")[1]
    file.unlink()
    assert leasekeeper(scene, "relogin") == (0, "logged in; the leases of the previous token are being replaced\n")


def test_relogin_warns_of_an_empty_role_id_file(scene):
    agent = scene.start(secret("app", "kv/notes/dbinfo"))
    (agent.dir / "role-id").write_text("")
    code, output = leasekeeper(scene, "relogin")
    assert code == 0 and re.search("role-id: .*, so the login used the previously read credentials", output)


def test_only_a_repeated_412_is_a_warning(scene):
    scene.vault.script(MINT, [LAG])
    agent = scene.start(secret("db", MINT, "mint_burst = 9", 'grace = "0s"'))
    assert agent.log().count("not present (412)") == 1 and not warnings(scene)
    for replies, expected in (([LAG], 0), ([LAG, LAG], 1), ([{"status": 500, "body": {"errors": ["down"]}}], 2)):
        before = scene.versions()["db"]
        scene.vault.script(MINT, replies)
        scene.rotate("db")
        scene.wait_other("db", before)
        assert len(warnings(scene)) == expected


def test_wrapped_response_names_a_control_group(scene):
    wrapped = {"request_id": "r", "lease_id": "", "data": None, "wrap_info": {"token": "w", "accessor": "a", "ttl": 86400}}
    scene.start(secret("db", MINT))
    scene.vault.script(MINT, [{"status": 200, "body": wrapped}])
    scene.rotate("db")
    scene.wait_log("the response is wrapped, so it has no usable data; check whether a control group guards the path")
