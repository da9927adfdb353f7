"""OPERATING.md's unit for an agent without root, under a real systemd --user."""

import re
import shlex

import pytest

import plain_shell
from box import INSTALL, derive_image, provision, wait_until
from operating import code

TASK = "agent without root"
DIRECTORY = "/srv/web/.config/leasekeeper"


@pytest.fixture
def image(image):
    return derive_image(image, f"apt-get update -qq; {INSTALL} libpam-systemd dbus-user-session")


def test_user_unit_survives_a_logout_a_restart_and_a_reboot(own_box, debs):
    box, stand = own_box.box, own_box.stand
    box.install([debs.agent])
    own_box.provision()
    box.sh("useradd --create-home --home-dir /srv/web --shell /bin/sh web")
    login = own_box.agent_config().partition("listener")[0]
    login = re.sub(r"/etc/leasekeeper|/run/credentials/leasekeeperd.service", DIRECTORY, login)
    secret = f'secret "db" {{ path = "{stand.names.creds_path}"  grace = "1s"  allow {{ user = "web" }} }}'
    box.put(f"{DIRECTORY}/agent.hcl", login + code(TASK, "listener") + secret)
    box.put(f"{DIRECTORY}/role-id", provision.role_id(own_box.vault, stand.names))
    box.put(f"{DIRECTORY}/secret-id", provision.secret_id(own_box.vault, stand.names), "0600")
    box.copy_in(own_box.bao.ca_file, f"{DIRECTORY}/vault-ca.pem")
    box.put("/srv/web/.config/systemd/user/leasekeeperd.service", code(TASK, "[Service]"))
    box.sh(f"chown -R web: /srv/web && chmod 0700 {DIRECTORY}")
    commands = code(TASK, "loginctl")
    export = re.search(r"^export .*", commands, re.M)[0]

    def in_session(script):
        command = shlex.quote(plain_shell.command_line(script)).replace("$", "$$")
        return box.sh(f"systemd-run -q --wait --pipe runuser -l web -c {command}").strip()

    def database_user():
        return in_session(f"{export}; leasekeeper get db username")

    assert in_session(commands) == "ok"
    wait_until("the logout", lambda: box.sh("loginctl show-user web -p State").strip() == "State=lingering")
    first, logins = database_user(), own_box.logins()
    in_session("systemctl --user stop leasekeeperd; systemctl --user start leasekeeperd")
    assert (database_user(), own_box.logins()) == (first, logins)

    in_session(f"{export}; leasekeeper rotate db")
    wait_until("the old user to be dropped", lambda: first not in stand.users())
    assert database_user() in stand.users()

    box.reboot()
    wait_until("the agent to start without a session",
               lambda: box.try_sh("leasekeeper -socket /run/user/$(id -u web)/leasekeeper/agent.sock health -strict").returncode == 0)
    assert database_user() in stand.users()
