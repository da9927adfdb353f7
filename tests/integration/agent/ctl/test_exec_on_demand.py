"""A database user for one command, on real servers. tests/sim/test_on_demand.c has the time limits and the random histories."""

import json
import os
import signal

import pytest

from program_site import open_site
from scene import secret
from servers import free_port, wait_until

pytestmark = pytest.mark.vault

USER = ("-env", "V=admin.username")


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        yield site


def admin(site, *lines, path=None):
    return secret("admin", path or site.names.creds_path, "on_demand = true", *lines)


def start_command(site, name, *options):
    """Return the process of exec, and its user."""
    process = site.program(*USER, *options, name=name, is_declared=False)
    return process, site.seen(name)[0]


def rows(site):
    return {row["name"]: row for row in json.loads(site.succeed("status", "-json"))["secrets"]}


def status_of(process):
    wait_until("exec to exit", lambda: not process.running())
    return process.stop()


@pytest.mark.quick
def test_each_command_has_its_own_user_until_it_exits(site):
    site.start(admin(site))
    assert (site.stand.users(), rows(site)["admin"]["state"], site.alarm()) == (set(), "idle", "")
    _, running = start_command(site, "running")
    done = site.run("exec", *USER, "--", "sh", "-c", 'echo "$V"; exit 3')
    assert done.returncode == 3 and done.stdout.strip() not in ("", running)
    wait_until("the finished command's user to be dropped", lambda: site.stand.users() == {running})
    metrics = site.agent.ask("GET", "metrics").text
    assert 'leasekeeper_command_leases{secret="admin"} ' in metrics and "admin@" not in metrics
    assert "because its command has exited" in site.agent.log()


def test_status_and_log_name_the_user_of_a_command(site):
    site.start(admin(site), site.db())
    _, user = start_command(site, "running")
    (name,) = rows(site).keys() - {"admin", "db"}
    assert {row["name"]: row["username"] for row in rows(site).values() if "username" in row} == {name: user}
    assert f"{name}: username {user}" in site.succeed("status")
    assert f"{name}: version {rows(site)[name]['version']}; username {user}" in site.agent.log()


@pytest.mark.ci
def test_command_keeps_its_user_until_an_operator_names_it(site):
    site.start(admin(site))
    first, user = start_command(site, "first", "-on-change", "restart")
    (row,) = rows(site).keys() - {"admin"}
    second, other = start_command(site, "second")
    for words in (("rotate",), ("rotate", site.names.creds_path), ("reload",), ("relogin",)):
        site.succeed(*words)
    site.agent.stop()
    site.agent.start()
    site.wait()
    assert "the command still runs with its lease" in site.unfinished("-strict", "admin")
    assert site.stand.users() == {user, other} and first.running()

    site.succeed("rotate", row)
    assert (status_of(first), site.seen("first")) == (75, [user])
    wait_until("the first user to be dropped", lambda: site.stand.users() == {other})
    site.succeed("rotate", "admin")
    assert status_of(second) == 75
    site.wait("-strict", "admin")
    assert site.stand.users() == set()


@pytest.mark.ci
def test_killed_command_loses_its_user(site):
    site.start(admin(site, 'grace = "0s"'))
    process, _ = start_command(site, "killed")
    os.kill(process.pid, signal.SIGKILL)
    site.wait_for_failure("its command is no longer connected", "-strict", "admin")
    site.wait("-strict", "admin")
    assert not site.stand.users()
    assert "because its command is no longer connected" in site.agent.log()


def test_only_exec_gets_the_secret_and_only_for_a_program_that_may_end(site):
    site.start(admin(site))
    for words in (("get", "admin"), ("watch", "admin")):
        done = site.run(*words)
        assert done.returncode == 1 and "use leasekeeper exec" in done.stderr
    done = site.run("exec", *USER, "-listen", f"127.0.0.1:{free_port()}", "--", "echo", "started")
    assert (done.returncode, done.stdout) == (1, "") and "never replaced" in done.stderr
    wait_until("no user to be left", lambda: not site.stand.users())


def test_value_without_a_lease_is_an_error_until_the_path_is_corrected(site):
    site.start(admin(site, path=site.names.kv1_path))
    done = site.run("exec", "-start-timeout", "4s", "-env", "V=admin.key", "--", "echo", "started")
    assert (done.returncode, done.stdout) == (1, "") and "it has no lease" in done.stderr
    site.reload(admin(site))
    assert site.succeed("exec", *USER, "--", "printenv", "V").startswith("v-")
    site.wait_for_calm()


def test_field_that_begins_with_a_digit_gets_an_underscore_only_without_a_prefix(site):
    site.write(**{"2fa": "x"})
    site.start(site.api())
    shown = site.succeed("exec", "-pristine", "-env-all", "w_=api", "-env-all", "api", "--", "/usr/bin/env")
    assert sorted(shown.split()) == ["_2FA=x", "w_2FA=x"]


def test_prefixes_separate_two_secrets_with_the_same_fields(site):
    site.start(admin(site), site.db())
    shown = site.succeed("exec", "-pristine", "-env-all", "ADMIN_=admin", "-env-all", "DB_=db", "--", "/usr/bin/env")
    variables = dict(line.split("=", 1) for line in shown.splitlines())
    assert variables.keys() == {"ADMIN_USERNAME", "ADMIN_PASSWORD", "DB_USERNAME", "DB_PASSWORD"}
    assert variables["ADMIN_USERNAME"] != variables["DB_USERNAME"] == site.succeed("get", "db", "username")
    done = site.run("exec", "-env-all", "1-=db", "--", "true")
    assert done.returncode == 2 and "is not a valid prefix" in done.stderr
