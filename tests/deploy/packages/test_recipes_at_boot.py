"""The manual's recipes for systemd work after a reboot, at which the test starts nothing."""

import contextlib
import re

import pytest

from box import INSTALL, derive_image, wait_until
from instance import Instance
from load import Handshakes
from manual import code_of
from recipes import block as recipe
from servers import free_port

RULES = "/usr/share/doc/leasekeeper/examples/leasekeeper-hooks.rules"
ENABLED = "[Install]\nWantedBy=multi-user.target\n"
# Each stand-in for an application writes what it was given to a file that the reboot deletes.
RECORD = "#!/bin/sh\nprintf %s \"$USERNAME\" >/tmp/$1\nexec sleep infinity\n"


@pytest.fixture
def image(image):
    """The usual image, with Debian's nginx and its unit. The default site would take this machine's port 80."""
    return derive_image(image, f"apt-get update -qq; {INSTALL} nginx; rm /etc/nginx/sites-enabled/default")


def configure(d, blocks, units):
    """Configure the agent with these blocks instead of the usual secrets, and enable it and the units."""
    login = d.agent_config().partition('secret "db"')[0]
    names = d.stand.names
    blocks = blocks.replace("pki_int/sign/notes", names.sign_path).replace("database/creds/app", names.creds_path)
    d.box.put("/etc/leasekeeper/agent.hcl", login + blocks.replace("notes.example", "localhost"), "0640", "root:leasekeeper")
    for name, text in units.items():
        d.box.put(f"/etc/systemd/system/{name}.service", text)
    d.box.sh(f"systemctl daemon-reload && systemctl enable leasekeeperd {' '.join(units)}")


@pytest.fixture
def installed(own_box, debs):
    own_box.box.install([debs.agent])
    own_box.provision()
    own_box.configure()
    own_box.box.put("/usr/bin/record", RECORD, "0755")
    return own_box


def reboot_while_vault_is_late(d):
    """The agent has no secret until everything that does not wait for it has been started."""
    d.bao.stop()
    try:
        d.box.reboot()
        wait_until("the agent to be waiting", lambda: "Vault" in d.box.try_sh("systemctl show -p StatusText leasekeeperd").stdout)
        wait_until("nginx's start", lambda: not re.search(r"nginx\S* +start +running", d.box.sh("systemctl list-jobs")))
    finally:
        d.bao.start()


def wait_healthy(d):
    wait_until("the agent to be healthy", lambda: d.box.try_sh("leasekeeper health").stdout.strip() == "ok")
    wait_until("all units to run", lambda: d.box.try_sh("systemctl is-system-running").stdout.strip() == "running")


@pytest.mark.parametrize("started_by", ["hook", "ordering"])
def test_nginx_serves_after_a_reboot(installed, started_by):
    d, port, shown = installed, free_port(), recipe("nginx", "hcl")
    d.box.sh(f"cp {RULES} /etc/polkit-1/rules.d/")
    d.box.put("/etc/nginx/conf.d/notes.conf", f"server {{ listen 127.0.0.1:{port} ssl; {recipe('nginx', 'nginx')} }}\n")
    if started_by == "ordering":
        shown = shown.replace('"nginx.service"', '"nginx.service"  ' + code_of("docs/RECIPES.md", "action = "))
        d.box.drop_in("nginx.service", f"[Unit]\n{code_of('docs/RECIPES.md', 'After=')}\n")
    configure(d, shown, {})
    reboot_while_vault_is_late(d)

    def serial():
        with contextlib.suppress(ConnectionError):
            return Handshakes(port, d.stand.pair.root_ca).serial()
    first = wait_until("nginx to serve", serial)
    wait_healthy(d)
    pid = d.box.pid("nginx")
    d.box.sh("leasekeeper rotate tls")
    wait_until("the new certificate", lambda: serial() != first)
    assert d.box.pid("nginx") == pid


def test_programs_get_their_secrets_after_a_reboot(installed):
    """MIGRATING.md's last example, the unit for leasekeeper exec, a unit that loads a credential, and an instance."""
    d, box = installed, installed.box
    box.sh("useradd --system --user-group app")
    box.drop_in("leasekeeperd.service", f"[Service]\n{code_of('docs/MIGRATING.md', 'SupplementaryGroups=')}\n")
    rules = box.sh(f"cat {RULES}")
    for name in ("units", "verbs"):
        rules = re.sub(rf"{name} = \[.*\]", code_of("docs/MIGRATING.md", f"{name} = "), rules)
    box.put("/etc/polkit-1/rules.d/leasekeeper-hooks.rules", rules)

    migrated = code_of("docs/MIGRATING.md", 'secret "db"')
    path = re.search(r'file "(.*?)"', migrated)[1]
    credential = code_of("docs/CONFIGURATION.md", 'listener "credential" {').replace("notesd.service", "loader.service")
    configure(d, migrated.replace("{\n", '{\n  allow { user = "notes" }\n', 1) + credential, {
        "app": f"[Unit]\n{code_of('docs/MIGRATING.md', 'After=')}\n"
               f"[Service]\nUser=app\nExecStart=/bin/sh -ac '. {path} && exec record app'\n{ENABLED}",
        "watch": recipe("A program under leasekeeper exec", "ini").replace("/usr/bin/python3 /srv/watch.py", "record watch"),
        "loader": f"[Unit]\n{code_of('docs/AGENT.md', 'Wants=')}\n{code_of('docs/AGENT.md', 'After=')}\n"
                  "[Service]\nLoadCredential=db-password:/run/leasekeeper/credential.sock\n"
                  f"Type=oneshot\nExecStart=/bin/cp ${{CREDENTIALS_DIRECTORY}}/db-password /tmp/loader\n{ENABLED}"})
    instance = Instance(d, "web")
    box.sh(f"systemctl enable {instance.unit}")
    reboot_while_vault_is_late(d)

    wait_healthy(d)
    (user,) = d.stand.users()
    for name in ("app", "watch"):
        wait_until(f"{name} to have the user", lambda name=name: box.try_sh(f"cat /tmp/{name}").stdout == user)
    assert box.sh("cat /tmp/loader") == box.sh("runuser -u notes -- leasekeeper get db password")
    instance.assert_serves_its_own_lease()
    box.sh("leasekeeper rotate db")
    wait_until("the hook to restart app", lambda: box.sh("cat /tmp/app") in d.stand.users() - {user})
