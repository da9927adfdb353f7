"""Old database users of programs that nothing tells of a rotation. Each test judges by whether the old password still works."""

import json
import os
import signal
import socket
import subprocess

import pytest
from daemons import base_env, bin_dir
from manual import code_in, section_of
from program_site import open_site
from scene import secret
from servers import wait_until
from tutorial_host import accepts

FILE = 'file "@/db.json" {}'
CREDENTIAL = 'listener "credential" { address = "@/credential.sock" }\ncredential "db" {\n unit = "app.service"\n secret = "db"\n}\n'


@pytest.fixture
def site(stand):
    with open_site(stand) as opened:
        yield opened


def block(site, *lines, name="db"):
    """Unlike site.db(), this does not set grace."""
    return secret(name, site.names.creds_path, "mint_burst = 10", *lines)


def works(site, login):
    return accepts(site.stand.mariadb, login)


def entry(site):
    return site.agent.status()["secrets"][0]


def sighup(site):
    old = entry(site)["version"]
    site.agent.process.send(signal.SIGHUP)
    wait_until("a new version", lambda: entry(site)["version"] > old)
    site.wait()


def test_sighup_keeps_the_user_of_a_file_until_rotate(site):
    site.start(block(site, FILE))
    first = json.loads(site.agent.read("db.json"))
    sighup(site)
    for report in (site.succeed("status"), site.succeed("explain", "db")):
        assert "is renewed up to its max_ttl" in report
    assert '"leasekeeper rotate" ends it' in site.unfinished("-strict")
    assert (entry(site)["state"], site.alarm()) == ("valid", "")
    assert works(site, first)

    site.succeed("rotate", "db")
    site.wait("-strict")
    assert not works(site, first)
    assert works(site, json.loads(site.agent.read("db.json")))


def test_withdrawn_access_ends_with_every_old_password(site):
    """This runs the command of LEAKS.md."""
    procedure = code_in(section_of("docs/LEAKS.md", "withdrawing access"), "leasekeeper reload")
    site.start(block(site, FILE, 'allow { user = "61001" }'))
    logins = [json.loads(site.succeed("get", "db"))["data"]]
    sighup(site)
    logins.append(json.loads(site.succeed("get", "db"))["data"])
    assert all(works(site, login) for login in logins)

    site.configure(block(site, FILE))
    env = base_env() | {"PATH": f"{bin_dir()}:{os.environ['PATH']}", "LEASEKEEPER_SOCKET": site.agent.socket}
    subprocess.run(procedure, shell=True, env=env, check=True, timeout=120)
    assert not any(works(site, login) for login in logins)
    assert works(site, json.loads(site.agent.read("db.json")))


def test_explain_and_rotate_include_the_lease_of_a_renamed_block(site):
    site.start(block(site, FILE), site.api())
    first = json.loads(site.agent.read("db.json"))
    site.reload(block(site, FILE, name="renamed"), site.api())
    site.wait()
    for words in (["status"], ["explain"], ["explain", "renamed"]):
        assert "db (removed): the lease of version" in (report := site.succeed(*words)) and "is left to expire in" in report
    assert "(removed)" not in site.succeed("explain", "api")
    assert "left to expire" in site.unfinished("-strict", "renamed")
    assert works(site, first)

    site.succeed("rotate", "renamed")
    site.wait("-strict", "renamed")
    assert not works(site, first)


@pytest.mark.root
@pytest.mark.parametrize(("hook", "renewed"), [("", [True]), ('on_change { exec = ["true"] }', [])], ids=["no_hook", "hook"])
def test_unit_that_loaded_a_credential_is_told_only_by_a_hook(site, hook, renewed):
    site.start(block(site, hook), CREDENTIAL)
    with socket.socket(socket.AF_UNIX) as manager:
        manager.settimeout(60)
        manager.bind(f"\0{os.getpid():x}/unit/app.service/db")
        manager.connect(str(site.agent.dir / "credential.sock"))
        login = json.loads(manager.makefile().read())
    assert works(site, login)
    sighup(site)
    assert [lease["renewed"] for lease in entry(site)["expiring"]] == renewed


PRINT_LOGIN = 'echo "{\\"username\\": \\"$USERNAME\\", \\"password\\": \\"$PASSWORD\\"}" >"$0"'
UNTIL_STOP = 'while test ! -e "${0%/*}/stop"; do sleep 0.1; done'
FOREGROUND = "run it in the foreground"


def start_reader(site, options, script):
    process = site.execute(*options, "-env-all", "db", "--", "sh", "-c", f"{PRINT_LOGIN}; {script}", str(site.agent.dir / "login"))
    return process, json.loads(site.agent.wait_file("login", 1)[0])


def assert_left_to_expire(site, login):
    wait_until("the old lease to be left to expire", lambda: "is left to expire" in site.succeed("status"))
    assert works(site, login)


def has_untold_reader(site):
    return '"plain_reader":true' in site.agent.read("state/secret-db.json")


def test_program_that_ignores_changes_is_not_told(site):
    site.start(block(site))
    _, login = start_reader(site, ["-on-change", "ignore"], UNTIL_STOP)
    wait_until("the report", lambda: has_untold_reader(site))
    assert site.agent.stop() == 0
    site.agent.launch().wait_ready()
    site.agent.process.send(signal.SIGHUP)
    assert_left_to_expire(site, login)


def test_grace_ends_the_user_of_a_program_that_ignores_changes(site):
    site.start(site.db())
    _, login = start_reader(site, ["-on-change", "ignore"], UNTIL_STOP)
    site.agent.process.send(signal.SIGHUP)
    wait_until("the old user to be dropped", lambda: not works(site, login))


@pytest.mark.parametrize("options", [[], ["-on-change", "restart"]], ids=["job", "service"])
def test_daemon_that_outlives_its_program_is_not_told(site, options):
    site.start(block(site))
    process, login = start_reader(site, options, f"({UNTIL_STOP}) &")
    assert process.popen.wait(60) == 0
    assert (FOREGROUND in process.log_text()) == bool(options)
    site.agent.process.send(signal.SIGHUP)
    assert_left_to_expire(site, login)


def test_daemon_of_a_job_with_a_replaced_lease_is_not_told(site):
    site.start(block(site))
    job, login = start_reader(site, [], f'while test ! -e "$0.go"; do sleep 0.1; done; ({UNTIL_STOP}) &')
    site.agent.process.send(signal.SIGHUP)
    job.wait_for("exec to let the job finish", lambda: "letting" in job.log_text())
    (site.agent.dir / "login.go").touch()
    assert job.popen.wait(60) == 0
    assert_left_to_expire(site, login)


@pytest.mark.parametrize("options", [[], ["-on-change", "restart"]], ids=["job", "service"])
def test_helper_that_exits_after_its_program_keeps_no_user(site, options):
    site.start(block(site))
    process, _ = start_reader(site, options, 'mkfifo "$0.pipe"; cat "$0.pipe" | gzip >/dev/null & exec 3>"$0.pipe"')
    assert (process.popen.wait(60), process.log_text()) == (0, "")
    sighup(site)
    assert entry(site)["expiring"] == []
