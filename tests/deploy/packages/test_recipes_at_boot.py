"""The manual's recipes for systemd work after a reboot, at which the test starts nothing."""

import contextlib
import http.client
import re
import socket
import ssl

import pytest

from box import INSTALL, Unchanged, derive_image, wait_until
from instance import Instance
from load import Handshakes
from manual import code_of
from myapp import admit_myapp
from plain_shell import command_line
from recipes import block as recipe
from recipes import blocks as recipes
from recipes import unit_without_relay, watch_command, watch_script
from servers import free_port
import servers

RULES = "/usr/share/doc/leasekeeper/examples/leasekeeper-hooks.rules"
ENABLED = "[Install]\nWantedBy=multi-user.target\n"
# Each stand-in for an application writes what it was given to a file that the reboot deletes.
RECORD = "#!/bin/sh\nprintf %s \"$USERNAME\" >/tmp/$1\nexec sleep infinity\n"
WSGI_APPLICATION = """import os, pymysql

def application(environ, start_response):
    with pymysql.connect(user=os.environ["DB_USER"], password=os.environ["DB_PASSWORD"], autocommit=True, **{dbinfo}) as db:
        db.cursor().execute("INSERT INTO notes (text) VALUES (%s)", [environ["wsgi.input"].read()])
    start_response("200 OK", [])
    return [os.environ["DB_USER"].encode()]
"""


@pytest.fixture
def image(image):
    """The usual image, with the recipes' programs from Debian. nginx's default site would take this machine's port 80."""
    programs = "nginx gunicorn python3-pymysql python3-sqlalchemy"
    return derive_image(image, f"apt-get update -qq; {INSTALL} {programs}; rm /etc/nginx/sites-enabled/default")


def configure(d, blocks, units):
    """Configure the agent with these blocks instead of the usual secrets, and enable it and the units."""
    login = d.agent_config().partition('secret "db"')[0]
    names = d.stand.names
    blocks = blocks.replace("pki_int/sign/notes", names.sign_path).replace("database/creds/app", names.creds_path)
    blocks = blocks.replace("rsa-2048", "ec-p256")  # The fixture's role requires this type.
    d.box.put("/etc/leasekeeper/agent.hcl", login + blocks.replace("notes.localhost", "localhost"), "0640", "root:leasekeeper")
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


def reboot_while_vault_is_late(d, meanwhile=lambda: None):
    """The agent has no secret until everything that does not wait for it has been started."""
    d.bao.stop()
    try:
        d.box.reboot()
        wait_until("the agent to be waiting", lambda: "Vault" in d.box.try_sh("systemctl show -p StatusText leasekeeperd").stdout)
        wait_until("nginx's start", lambda: not re.search(r"nginx\S* +start +running", d.box.sh("systemctl list-jobs")))
        meanwhile()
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


def test_nginx_gets_a_bought_certificate_and_survives_a_wrong_key(installed):
    d, box, port, heading = installed, installed.box, free_port(), "A bought certificate"
    path, cron_job = f"{d.stand.names.kv2_mount}/notes/www", recipe(heading, "text").split(maxsplit=6)[-1]
    box.copy_in(d.bao.program, "/usr/local/bin/vault")
    vault = f"cd; export VAULT_ADDR={d.bao.address} VAULT_CACERT=/etc/leasekeeper/vault-ca.pem; "
    box.sh(vault + "vault login -no-print -", d.vault.token)
    store, renew = (block.replace("kv/notes/www", path) for block in recipes(heading, "sh"))

    def buy(days, key="privkey.pem"):
        box.sh(f"cd; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days {days} "
               f"-keyout {key} -out fullchain.pem")
        box.sh(command_line(store, vault))
        return ssl.PEM_cert_to_DER_cert(box.sh("cat ~/fullchain.pem"))

    def presented():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with contextlib.suppress(ConnectionError), context.wrap_socket(socket.create_connection(("127.0.0.1", port), 60)) as tls:
            return tls.getpeercert(binary_form=True)

    first = buy(29)
    box.sh(f"cp {RULES} /etc/polkit-1/rules.d/")
    box.put("/etc/nginx/conf.d/www.conf", f"server {{ listen 127.0.0.1:{port} ssl; {recipe(heading, 'nginx')} }}\n")
    box.drop_in("nginx.service", recipe(heading, "ini"))
    configure(d, recipe(heading, "hcl").replace('"kv/notes/www"', f'"{path}"  refresh = "5s"'), {})
    box.sh(f"{vault}leasekeeperd policy -config /etc/leasekeeper/agent.hcl | vault policy write {d.stand.names.policy} -")
    box.reboot()
    wait_until("nginx to serve", lambda: presented() == first)
    pid = box.pid("nginx")
    assert box.sh(cron_job) == "Renew kv/notes/www\n"

    second = buy(31)
    wait_until("the scheduled refresh", lambda: presented() == second)
    assert box.sh(f"({cron_job}) 2>&1") == ""

    buy(90, key="another.pem")
    refused = box.try_sh(command_line(renew.replace(" wait", " wait -timeout 10s")))
    assert refused.returncode == 1 and "nginx.service" in refused.stderr, refused
    assert presented() == second and box.try_sh("nginx -t").returncode != 0
    box.sh(command_line(f"vault kv rollback -version=2 {path}\n{renew}nginx -t", vault))

    third = buy(90)
    assert box.sh(command_line(renew)).endswith(box.sh("openssl x509 -in ~/fullchain.pem -noout -enddate"))
    wait_until("the new workers", lambda: presented() == third)
    assert box.pid("nginx") == pid


def test_programs_get_their_secrets_after_a_reboot(installed):
    """MIGRATING.md's last example, a unit that loads a credential, and an instance."""
    d, box = installed, installed.box
    box.sh("useradd --system --user-group app")
    box.sh(code_of("docs/MIGRATING.md", "usermod "))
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
        "loader": f"[Unit]\n{code_of('docs/AGENT.md', 'Wants=')}\n{code_of('docs/AGENT.md', 'After=')}\n"
                  "[Service]\nLoadCredential=db-password:/run/leasekeeper/credential.sock\n"
                  f"Type=oneshot\nExecStart=/bin/cp ${{CREDENTIALS_DIRECTORY}}/db-password /tmp/loader\n{ENABLED}"})
    instance = Instance(d, "web")
    box.sh(f"systemctl enable {instance.unit}")
    reboot_while_vault_is_late(d)

    wait_healthy(d)
    (user,) = d.stand.users()
    wait_until("app to have the user", lambda: box.try_sh("cat /tmp/app").stdout == user)
    assert box.sh("cat /tmp/loader") == box.sh("runuser -u notes -- leasekeeper get db password")
    instance.assert_serves_its_own_lease()
    box.sh("leasekeeper rotate db")
    wait_until("the hook to restart app", lambda: box.sh("cat /tmp/app") in d.stand.users() - {user})


def install_units(d, units):
    box = d.box
    admit_myapp(d)
    for name, text in units.items():
        box.put(f"/etc/systemd/system/{name}", text)
    box.sh("systemctl daemon-reload && systemctl enable --now leasekeeperd")


def current_user(box):
    return box.sh("runuser -u myapp -- leasekeeper get db username").strip()


def test_the_unit_of_watch_py_runs_after_a_reboot_and_a_rotation(installed):
    d, box = installed, installed.box
    box.put("/srv/watch.py", watch_script())
    install_units(d, {"watch.service": unit_without_relay(watch_command("/usr/bin/python3 /srv/watch.py"))})
    box.sh("systemctl enable watch")
    reboot_while_vault_is_late(d)
    wait_healthy(d)

    def has_counted():
        return f"{current_user(box)}@% counts 0 notes" in box.messages("-u watch")
    wait_until("watch.py to query the database", has_counted)
    box.sh("leasekeeper rotate db")
    wait_until("watch.py to use the new user", has_counted)


def test_a_socket_unit_holds_requests_at_boot_and_during_rotations(installed):
    d, box, port, sent, waiting = installed, installed.box, free_port(), [], []
    socket_unit, service = recipes("A socket unit", "ini")
    box.put("/srv/myapp/app.py", WSGI_APPLICATION.format(dbinfo=d.dbinfo()))
    install_units(d, {"myapp.socket": socket_unit.replace(":8000", f":{port}"), "myapp.service": service})
    box.sh(command_line(recipe("A socket unit", "sh")))

    def send():
        sent.append(str(len(sent)))
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
        connection.request("POST", "/", sent[-1])
        return connection

    def responding_user(connection):
        with contextlib.closing(connection), connection.getresponse() as response:
            assert response.status == 200
            return response.read().decode()

    reboot_while_vault_is_late(d, lambda: waiting.append(send()))
    assert responding_user(*waiting) == current_user(box)
    for _ in range(3):
        old = current_user(box)
        box.sh("leasekeeper rotate -no-wait db")
        # box.wait_until() pauses for longer than a restart takes.
        servers.wait_until("the new user to respond", lambda old=old: responding_user(send()) != old)
        wait_until("the old user to be dropped", lambda old=old: old not in d.stand.users())
    assert sorted(d.stand.table()) == sorted(sent)
    box.sh("systemctl stop myapp.service")
    assert box.show("myapp.service", "Result") == {"Result": "success"}


def test_a_timer_rotates_the_database_user(installed):
    d, box, heading = installed, installed.box, "Rotating at a chosen hour"
    timer, service = recipes(heading, "ini")
    calendar = re.search("OnCalendar=(.*)", timer)[1]
    assert "*-*-* 03:00:00" in box.sh(f"systemd-analyze calendar '{calendar}'")
    # The timer must not elapse by itself if the test runs at that hour. Its copies stand in for six hosts.
    timer, copies = timer.replace(calendar, "2199-01-01"), [f"web{number}.timer" for number in range(6)]
    install_units(d, {"rotate-db.timer": timer, "rotate-db.service": service,
                      **dict.fromkeys(copies, timer.replace("[Timer]", "[Timer]\nUnit=rotate-db.service"))})
    box.sh(f"systemctl start {' '.join(copies)}")
    times = [int(box.sh(f'date +%s -d "$(systemctl show -P NextElapseUSecRealtime {copy})"')) for copy in copies]
    assert 60 < max(times) - min(times) <= 3600
    box.sh(command_line(recipe(heading, "sh")))
    box.reboot()
    wait_healthy(d)
    assert box.is_active("rotate-db.timer")
    with Unchanged(d):
        box.sh("leasekeeper reload && systemctl restart leasekeeperd")

    before = d.versions()
    box.drop_in("rotate-db.service", "[Service]\nExecStartPost=systemctl stop rotate-db.timer\n")
    box.drop_in("rotate-db.timer", "[Timer]\nOnCalendar=*:*:0/5\nRandomizedDelaySec=0\n")
    box.wait_state("rotate-db.timer", "inactive")
    box.wait_state("rotate-db.service", "inactive")
    assert [name for name, version in d.versions().items() if version != before[name]] == ["db"]

    old = current_user(box)
    d.bao.stop()
    try:
        assert box.try_sh("systemctl start rotate-db.service").returncode != 0
    finally:
        d.bao.start()
    wait_until("the rotation once Vault is back", lambda: current_user(box) != old)
