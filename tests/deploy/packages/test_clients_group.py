"""The group leasekeeper-clients: several accounts on one socket, the upgrade and switch of an older site, and a purge."""

import pytest

import releases
from box import once, wait_until
from manual import blocks_in, code_in, section_of, tutorial_steps
from operating import code
from reader_box import DOC, TUTORIAL_EXPORT, follow_getting_started, image, paste, reboot  # noqa: F401

# ruff: noqa: F811

GROUP = "leasekeeper-clients"
SOCKET = "/run/leasekeeper/agent.sock"
CONFIG = "/etc/leasekeeper/agent.hcl"
DROP_INS = "/etc/systemd/system/leasekeeperd.socket.d"
RECREATE = "systemctl daemon-reload && systemctl stop leasekeeperd.socket && systemctl restart leasekeeperd"
PROGRAM = """[Service]
User=myapp
ExecStart=leasekeeper exec -restart-delay 0s -env MESSAGE=hello.message -- sh -c 'printenv MESSAGE; exec sleep infinity'
"""


def can(box, user, command):
    """Return whether a user may run a command. Any failure other than a refusal fails the test."""
    done = box.try_sh(f"runuser -u {user} -- {command}")
    assert done.returncode == 0 or "permission denied" in done.stderr.lower(), done
    return done.returncode == 0


def test_accounts_share_the_socket_and_read_only_their_own_secrets(own_box, debs, paste, request):
    box = own_box.box
    request.addfinalizer(lambda: own_box.mariadb.sql("DROP USER IF EXISTS migrate"))
    box.install([debs.agent])
    follow_getting_started(paste)
    box.sh("for user in shop oncall stranger; do useradd --system --user-group $user; done")
    pid = box.pid("leasekeeperd")

    paste("vault kv put kv/shop key=secret")
    for page, heading in (("OPERATING", "second application"), ("OPERATING", "colleague without"), ("MYSQL", "create views")):
        settings, commands, *_ = blocks_in(section_of(f"docs/{page}.md", heading))
        box.sh(f"cat >>{CONFIG}", settings)
        if heading == "second application":
            paste(TUTORIAL_EXPORT + code("policy does the agent need", "# systemd").partition("# Compose")[0])
        paste(TUTORIAL_EXPORT + commands)
    assert box.pid("leasekeeperd") == pid

    paste("""install /dev/stdin /opt/migrate <<EOF
#!/bin/sh
MYSQL_PWD=\\$DB_PASSWORD mysql --no-defaults -h $DB_HOST -P $DB_PORT -u "\\$DB_USER" -e 'CREATE TABLE tags (id INT)' notes
EOF""")
    paste(code("create views or triggers", "runuser"))
    assert own_box.mariadb.sql("SELECT COUNT(*) FROM notes.tags")

    box.sh(f"usermod -aG shop leasekeeper && cat >>{CONFIG}",
           'secret "shop-file" {\n  path = "kv/shop"\n  file "/run/leasekeeper/out/shop.json" { group = "shop" }\n}\n')
    reboot(box)
    paste("leasekeeper wait")
    users = ("myapp", "shop", "oncall", "migrate", "stranger")
    expected = {"leasekeeper health": ["myapp", "shop", "oncall", "migrate"],
                **{f"leasekeeper get {name}": ["myapp"] for name in ("hello", "db", "tls")},
                "leasekeeper get shop": ["shop"], "leasekeeper get migrate": ["migrate"],
                "cat /run/leasekeeper/out/tls.pem": ["myapp"], "cat /run/leasekeeper/out/shop.json": ["shop"],
                f"cat {CONFIG}": [], "ls /run/leasekeeper/state": [],
                **{f"leasekeeper {verb}": ["oncall"] for verb in ("status", "explain", "rotate hello", "reload", "wait", "relogin")}}
    assert {command: [user for user in users if can(box, user, command)] for command in expected} == expected
    assert box.sh(f"find /run/leasekeeper /etc/leasekeeper -group {GROUP}") == SOCKET + "\n"
    assert GROUP not in box.sh("id -Gn leasekeeper")


@pytest.fixture
def old_site(own_box, paste):
    """A host that has followed Getting started of 1.3.0, the last release without the group, and has a second listener for shop."""
    box = own_box.box
    box.install([deb for deb in once("release-1.3.0", lambda: releases.debs("1.3.0")) if "leasekeeper-agent_" in deb])
    for step in tutorial_steps(box.sh(f"cat {DOC}/GETTING-STARTED.md").partition("\n## 5. ")[0]):
        paste(*step)
    box.sh("for user in shop stranger; do useradd --system --user-group $user; done; usermod -aG shop leasekeeper")
    box.sh(f"cat >>{CONFIG} && systemctl restart leasekeeperd",
           'listener "unix" { address = "/run/leasekeeper/shop.sock"  socket_group = "shop" }\n')
    assert box.try_sh(f"getent group {GROUP}").returncode == 2
    return box


def access(box):
    """Return each socket's owner, group and mode, and the users who can connect to it."""
    users = ("notes", "myapp", "shop", "stranger")
    return {socket: (box.sh(f"stat -c '%U %G %a' {socket}").strip(),
                     [user for user in users if can(box, user, f"leasekeeper -socket {socket} health")])
            for socket in (SOCKET, "/run/leasekeeper/shop.sock")}


@pytest.mark.parametrize(("drop_in", "expected"), [
    ("true", ("leasekeeper myapp 660", ["myapp"])),
    (f"rm -r {DROP_INS}", ("leasekeeper notes 660", ["notes"])),
    (f"echo SocketMode=0600 >>{DROP_INS}/group.conf", ("leasekeeper myapp 600", [])),
], ids=["tutorial", "packaged", "closed"])
def test_upgrade_keeps_the_socket(old_site, debs, drop_in, expected):
    box = old_site
    box.sh(f"{drop_in} && {RECREATE}")
    before, pid = access(box), box.pid("leasekeeperd")
    assert list(before.values()) == [expected, ("leasekeeper shop 660", ["shop"])]

    box.install([debs.agent])
    assert box.pid("leasekeeperd") not in (0, pid) and box.sh(f"getent group {GROUP}").endswith(":\n")
    assert access(box) == before
    reboot(box)
    assert access(box) == before


def test_old_site_switches_to_the_group_under_a_running_program(old_site, debs, paste):
    box, text = old_site, section_of("docs/UPGRADING.md", "One socket for all programs")
    switch = TUTORIAL_EXPORT + blocks_in(text)[0]
    box.put("/etc/systemd/system/myapp.service", PROGRAM)
    box.sh(f"echo Backlog=77 >>{DROP_INS}/group.conf && systemctl daemon-reload && systemctl start myapp")
    box.install([debs.agent])
    before, pid = access(box), box.pid("leasekeeperd")

    # Steps 1 and 2 are forgotten at first. A slip in the editor must not stop the agent.
    box.sh(f"sed -i 's/socket_group = \"myapp\"/socket_group/' {CONFIG}")
    assert paste.attempt(switch).returncode != 0
    assert (access(box), box.pid("leasekeeperd")) == (before, pid)
    box.sh(f"sed -i '/^ *socket_group$/d' {CONFIG}")

    # `systemctl edit` writes this file, which takes precedence.
    box.put(f"{DROP_INS}/override.conf", "[Socket]\nSocketGroup=myapp\n")
    user = paste("runuser -u myapp -- leasekeeper get db username")
    assert paste(switch).endswith("\nmyapp\n")
    assert "override.conf" in paste(code_in(text, "systemctl cat"))
    box.sh(f"sed -i /SocketGroup=/d {DROP_INS}/override.conf")
    forgotten = paste.attempt(switch.replace("leasekeeper wait", "leasekeeper wait -timeout 15s"))
    assert forgotten.returncode != 0 and "has not reconnected" in forgotten.stderr
    paste(code_in(text, "usermod").replace("USER", "myapp"))
    paste("systemctl restart myapp")
    assert paste(switch).endswith(f"\n{GROUP}\n")

    assert access(box) == {**before, SOCKET: (f"leasekeeper {GROUP} 660", ["myapp"])}
    assert box.show("leasekeeperd.socket", "Backlog") == {"Backlog": "77"}
    assert paste("runuser -u myapp -- leasekeeper get db username") == user
    paste("vault kv put kv/notes/hello message=switched && leasekeeper rotate hello && leasekeeper wait")
    wait_until("the program to follow the change", lambda: "switched" in box.messages("-t leasekeeper"))

    box.sh(f"usermod -aG {GROUP} shop")
    assert can(box, "shop", "leasekeeper health") and not can(box, "shop", "cat /run/leasekeeper/out/tls.pem")


def test_purge_deletes_the_group_only_if_it_has_no_members(own_box, debs):
    box = own_box.box

    def group_after(command):
        box.install([debs.agent])
        box.sh(f"getent group {GROUP} && {command}")
        return box.try_sh(f"getent group {GROUP}").stdout

    purge = "dpkg -P leasekeeper-agent"
    assert group_after("dpkg -r leasekeeper-agent")
    assert group_after(f"useradd --system -G {GROUP} myapp && {purge}").endswith(":myapp\n")
    assert group_after(f"usermod -G '' -g {GROUP} myapp && {purge}")
    # The purge deletes the user notes, so that membership does not count.
    assert not group_after(f"userdel myapp && usermod -aG {GROUP} notes && {purge}")
