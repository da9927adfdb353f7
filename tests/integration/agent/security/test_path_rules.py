"""The rules for paths allow ordinary layouts, and refuse a link only if its owner would gain access by it."""

import os
import pwd
import signal
import struct
import subprocess

import pytest
from daemons import Agent
from vault import FakeVault

pytestmark = pytest.mark.root

DEPLOY = pwd.getpwnam("daemon")  # Group membership comes from the user database, so this is an account that every system has.
REFUSED = "its path contains a symbolic link owned by another user"
ONCE = "-exit-after-auth"

# Each command prepares the directory `release`, which root owns, and to which the user $U has the link site/current.
# The flags say whether the agent may then read release/version, and write into release.
LAYOUTS = {
    "own-release": ("chown -R $U release; chmod -R go= release", True, True),
    "absolute-link": ('chown $U release; ln -sfn "$PWD/release" site/current; chown -h $U site/current', True, True),
    "release-of-root": (":", True, False),
    "private-file": ("chmod 600 release/version", False, False),
    "private-file-in-own-release": ("chown $U release; chmod 600 release/version", False, True),
    "private-directory": ("chmod 700 release", False, False),
    "closed-parent": ("chmod 777 release; chmod 700 .", False, False),
    "own-release-in-closed-parent": ("chown $U release; chmod 700 .", False, False),
    "group-volume": ("chown $U release; chown 0:64445 . site; chmod 2770 . site", True, True),
    "own-group": ("chgrp -R $G release; chmod -R g+w,o= release", True, True),
    "other-group": ("chgrp -R 64445 release; chmod -R g+w,o= release", False, False),
    "excluded-group": ("chgrp $G release; chmod 707 release", False, False),
    "world-writable": ("chmod 777 release", True, True),
    "sticky": ("chmod 1777 release", True, False),
    "link-cannot-be-replaced": ("chown 0 site; chmod 700 release", True, True),
    "group-can-replace-link": ("chown 0:$G site; chmod 775 site; chmod 700 release", False, False),
    "via-own-directory": ("install -d -o $U own; ln -sfn ../own/../release site/current; chown -h $U site/current", True, False),
    "via-link-of-root": ("mv release private; chmod 700 private; ln -s private release", False, False),
    "via-link-of-third-user": ("install -d -o 64444 third; mv release third/real; ln -s real third/link; ln -s third/link release;"
                               "chown -hR 64444 third", True, False),
}


def template(destination, contents="new", keys=""):
    return f'template {{\n destination = "@/{destination}"\n contents = "{contents}"\n required = false\n {keys}\n}}\n'


def shell(directory, script):
    directory.mkdir(exist_ok=True)
    subprocess.run(["sh", "-ec", f"umask 022; chmod 755 .; U={DEPLOY.pw_uid} G={DEPLOY.pw_gid}; {script}"], cwd=directory, check=True)


def deploy(directory, script=":"):
    shell(directory, "mkdir site release; printf 7 >release/version; ln -s ../release site/current; chown -hR $U site;" + script)


def set_acl(path, user, bits, others):
    """Set u::rwx, u:USER:BITS, g::OTHERS, m::rwx, o::OTHERS."""
    entries = [(1, 7, -1), (2, bits, user), (4, others, -1), (16, 7, -1), (32, others, -1)]
    os.setxattr(path, "system.posix_acl_access", struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries))


def unprivileged(agent, scratch):
    subprocess.run(["chown", "-R", str(scratch.ids.agent), agent.dir], check=True)
    agent.prefix = list(scratch.ids.prefix(scratch.ids.agent))
    agent.program = scratch.program(agent.program, scratch.ids.agent)


@pytest.fixture(scope="module")
def vault():
    with FakeVault(tls=False) as started:
        yield started


@pytest.fixture
def agent(scratch, vault):
    made = Agent(scratch, vault.address)
    made.dir.chmod(0o755)
    yield made
    made.stop()


@pytest.mark.quick
def test_link_is_followed_only_as_far_as_its_owner_has_access(agent):
    config = ""
    for name, (script, _, _) in LAYOUTS.items():
        deploy(agent.dir / name, script)
        config += template(f"{name}/read", f"{{{{ file `@/{name}/site/current/version` }}}}")
        config += template(f"{name}/site/current/out") + template(f"{name}/site/current/new/out")
    assert agent.configure(config).run("-check") == 1
    report = agent.log()
    assert agent.run(ONCE) == 0, agent.log()
    for name, (_, reads, writes) in LAYOUTS.items():
        assert (agent.read(f"{name}/read") == "7") == reads, name
        assert sorted(os.listdir(agent.dir / name / "release")) == (["new", "out", "version"] if writes else ["version"]), name
        assert (agent.read(f"{name}/release/new/out") == "new") == writes, name
        for file, is_allowed in (("version", reads), ("out", writes), ("new/out", writes)):
            assert (f"/{name}/site/current/{file} cannot be used: {REFUSED}" not in report) == is_allowed, (name, file)


def test_modes_that_overstate_access_do_not_count(agent):
    deploy(agent.dir, "chgrp $G release/version; ln -s /proc/self/maps site/maps; chown -h $U site/maps")
    set_acl(agent.dir / "release/version", 64444, 4, others=0)
    agent.configure(template("acl", "{{ file `@/site/current/version` }}") + template("proc", "{{ file `@/site/maps` }}")).run(ONCE)
    assert f"version failed: {REFUSED}" in agent.log() and f"maps failed: {REFUSED}" in agent.log()


def test_acl_entry_of_the_links_owner_denies_and_grants(agent):
    deploy(agent.dir)
    set_acl(agent.dir / "release/version", DEPLOY.pw_uid, 0, others=4)
    set_acl(agent.dir / "release", DEPLOY.pw_uid, 7, others=5)
    agent.configure(template("read", "{{ file `@/site/current/version` }}") + template("site/current/out")).run(ONCE)
    assert f"version failed: {REFUSED}" in agent.log()
    assert agent.read("release/out") == "new"


def test_link_does_not_lead_above_its_owners_directory_or_to_an_unreachable_file(agent):
    deploy(agent.dir, "mkdir -m 700 closed; printf old >closed/own; ln -s ../closed/own site; chown -h $U release closed/own site/own")
    paths = ("current/../above", "current/../site/beside", "own")
    calls = [f"{{{{ writeToFile `@/site/{path}` `` `` `0600` `new` }}}}" for path in paths]
    agent.configure("".join(template(f"out{i}", call) for i, call in enumerate(calls))).run(ONCE)
    assert ((agent.dir / "above").exists(), agent.read("site/beside"), agent.read("closed/own")) == (False, "new", "old")


def test_check_passes_before_the_target_of_a_link_exists(agent):
    deploy(agent.dir, "rm -r release")
    assert agent.configure(template("site/current/new/out")).run("-check") == 0, agent.log()
    agent.run(ONCE)
    assert not (agent.dir / "release").exists()


def test_state_dir_is_not_behind_a_link_that_another_user_can_replace(agent):
    deploy(agent.dir, "chgrp $G release; chmod 775 release")
    agent.configure('state_dir = "@/site/current"\n' + template("out"), state_dir=False)
    for flag in (ONCE, "-check"):
        status = agent.run(flag)
        assert (agent.dir / "release").stat().st_mode & 0o777 == 0o775
        assert status == 1 and REFUSED in agent.log()
    shell(agent.dir, "chown 0 site")
    assert agent.run(ONCE) == 0, agent.log()


def test_refused_output_is_written_once_the_release_belongs_to_the_deploying_user(agent):
    deploy(agent.dir)
    agent.configure(template("site/current/out")).launch().wait_log(REFUSED)
    shell(agent.dir, "chown $U release")
    assert agent.wait_file("release/out") == ["new"]


def test_every_kind_of_path_is_checked_and_works_below_a_release_link(agent):
    deploy(agent.dir)
    keys = ("pid_file", "log_file")
    agent.configure("".join(f'{key} = "@/site/current/{key}"\n' for key in keys)
                    + 'secret "db" {\n path = "database/creds/db"\n file "@/site/current/block" { }\n}\n'
                    + template("out", "{{ writeToFile `@/site/current/side` `` `` `0600` `new` }}"))
    assert agent.run("-check") == 1
    for name in ("pid_file", "log_file", "block", "side"):
        assert f"current/{name} cannot be used: {REFUSED}" in agent.log()
    shell(agent.dir, "chown $U release")
    assert agent.run("-check") == 0 and "cannot be used" not in agent.log(), agent.log()
    agent.start().wait_file("release/side")
    assert {*keys, "block"} < set(os.listdir(agent.dir / "release"))


def test_write_to_file_keeps_a_link_to_its_owners_file(agent):
    deploy(agent.dir, "chown $U release/version; ln -s ../release/version site/old; ln -s missing site/new; chown -hR $U site")
    calls = "{{ writeToFile `@/site/old` `` `` `0600` `append` `8` }}{{ writeToFile `@/site/new` `` `` `0600` `9` }}"
    assert agent.configure(template("out", calls)).run(ONCE) == 0
    assert (agent.read("release/version"), agent.read("site/missing")) == ("78", "9")
    assert (agent.dir / "release/version").stat().st_uid == DEPLOY.pw_uid


def test_refused_link_becomes_a_file_that_is_no_more_open_than_its_target(agent):
    deploy(agent.dir, "touch private public; chmod 640 private; ln -s ../private ../public site; chown -hR $U site")
    assert agent.configure(template("site/private") + template("site/public")).run(ONCE) == 0
    assert [(agent.dir / "site" / name).lstat().st_mode & 0o777 for name in ("private", "public")] == [0o600, 0o644]
    assert "site/private was a symbolic link that the agent does not follow" in agent.log()


def test_unusable_log_file_warns_and_is_opened_by_a_reload(agent):
    agent.configure('log_file = "@/logs/agent.log"\nlistener "unix" { address = "@/agent.sock" }\n' + template("out"))
    assert agent.run("-check") == 0 and "agent.log cannot be used" in agent.log()
    assert "opening log_file" in agent.start().log()
    (agent.dir / "logs").mkdir()
    agent.ask("POST", "reload")
    assert "configuration reloaded" in agent.read("logs/agent.log")


def test_link_of_an_unmapped_root_leads_to_a_directory(agent, scratch):
    shell(agent.dir, "mkdir run; printf private >run/key; chmod 600 run/key")
    agent.configure(template("var/run/allowed") + template("tmp/run/refused") + template("run/read", "{{ file `@/var/key` }}"))
    unprivileged(agent, scratch)
    shell(agent.dir, "mkdir var; mkdir -m 1777 tmp; ln -s ../run ../run/key var; ln -s ../run tmp")
    agent.prefix += ["unshare", "--user", "--map-current-user"]
    assert agent.run(ONCE) == 0, agent.log()
    assert sorted(os.listdir(agent.dir / "run")) == ["allowed", "key"]


def test_unmapped_users_are_not_taken_for_one_user(agent, scratch):
    unprivileged(agent.configure(template("out", "{{ writeToFile `@/site/link` `` `` `0600` `new` }}")), scratch)
    deploy(agent.dir, f"ln -s ../release/version site/link; chown -h $U site/link; chgrp {scratch.ids.agent} site release;"
                      "chmod 775 site release")
    agent.prefix += ["unshare", "--user", "--map-current-user"]
    assert agent.run(ONCE) == 0, agent.log()
    assert (agent.read("site/link"), agent.read("release/version")) == ("new", "7")


def test_unprivileged_agent_writes_to_unlistable_and_setgid_directories(agent, scratch):
    unprivileged(agent.configure(template("drop/out") + template("volume/a/b/out")), scratch)
    shell(agent.dir, "mkdir -m 733 drop; install -d -g 64445 -m 2777 volume")
    agent.prefix += ["sh", "-c", 'umask 077 && exec "$@"', "sh"]  # Only compatibility mode applies it.
    assert agent.run(ONCE) == 0, agent.log()
    assert agent.read("drop/out") == "new"
    assert (agent.dir / "volume/a/b").stat().st_mode & 0o7777 == 0o2755
    assert (agent.dir / "volume/a/b/out").stat().st_gid == 64445


def test_only_a_configured_owner_is_restored(agent):
    agent.configure('template_config { static_secret_render_interval = "1s" }\n' + template("free")
                    + template("named", keys="uid = 64444")).start().wait_file("named")
    for _ in range(2):  # By the second restoration, the other file has been checked too.
        shell(agent.dir, "chown $U free named")
        agent.process.wait_for("the configured owner", lambda: (agent.dir / "named").stat().st_uid == 64444)
        assert (agent.dir / "free").stat().st_uid == DEPLOY.pw_uid


@pytest.mark.parametrize(("plant", "error"), [("ln -s ../other.pid release/app.pid; chown -h $U release/app.pid", REFUSED),
                                              ("ln other.pid release/app.pid", "it is a hard link")], ids=["symbolic", "hard"])
def test_hook_does_not_signal_a_process_of_root_through_a_planted_pid_file(agent, plant, error):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other, \
            subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=DEPLOY.pw_uid) as own:
        deploy(agent.dir, f"chown $U release; echo {other.pid} >other.pid; {plant}")
        agent.configure(template("out", keys='on_change {\n signal = "TERM"\n pid_file = "@/site/current/app.pid"\n}'))
        assert agent.run("-check") == 0 and f"app.pid cannot be used: {error}" in agent.log()
        agent.launch().wait_log(f"app.pid: {error}")
        shell(agent.dir, f"echo {own.pid} >new.pid; chown $U new.pid; mv new.pid release/app.pid")
        assert own.wait(60) == -signal.SIGTERM
        assert other.poll() is None
