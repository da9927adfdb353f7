"""While an earlier release is running, -check=live names the upgrade steps that it can see. UPGRADING.md's commands work."""

import os
import re
import select
import shutil
import socket
import subprocess
import tempfile
import uuid
from pathlib import Path

import plain_shell
import pytest
from daemons import Agent, Login, base_env, bin_dir
from live_check import parse_rows
from manual import blocks_in, section_of
from servers import Process, free_port, wait_until
from vault import FakeVault

FROM_1, FROM_2, UPGRADED = "1.4.0", "2.0.0", ""
PROGRAM, CLIENT = Path(bin_dir(), "leasekeeperd"), Path(bin_dir(), "leasekeeper")
ALLOW = 'allow { user = "@UID" }'
LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'
USER, VALUE = "{{ (secret `database/creds/db`).Data.username }}", "{{ (secret `kv/app`).Data.p }}"
HOOK = 'on_change { exec = ["/bin/true"] }'
CLOSED, OLD_LEASES = "other users lose access", "differs: nothing tells the reader of new credentials"
CONTROL = "Package: leasekeeper-agent\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: the agent\n"


def db(keys=""):
    return f'secret "db" {{\n path = "database/creds/db"\n {ALLOW}\n {keys}\n}}\n'


def template(path, text, keys=""):
    return f'template {{\n destination = "{path}"\n contents = "{text}"\n {keys}\n}}\n'


class Site:
    """An agent that reports an earlier version, and the check of this checkout on the same configuration."""

    def __init__(self, scratch, vault, bin_path):
        self.scratch, self.vault, self.programs, self.agent = scratch, vault, [], None
        self.bin_path = bin_path  # A container's /dev/shm has no room for a program in each worker.
        self.top = Path(scratch.folder(f"open-{uuid.uuid4().hex[:8]}", os.geteuid(), 0o755))
        vault.model.kv["kv/app"] = {"p": "value"}

    def release(self, version):
        """Building a release takes minutes, and the check only asks for its version, so a copy of this build gets another."""
        own = subprocess.check_output([PROGRAM, "--version"]).split()[-1]
        assert len(own) == len(version)
        copy = self.bin_path / f"leasekeeperd-{version}"
        # A symbol version such as OPENSSL_3.0.0 must stay.
        copy.write_bytes(re.sub(re.escape(own) + rb"\0(?<!_.{%d})" % (len(own) + 1), version.encode() + b"\0", PROGRAM.read_bytes()))
        copy.chmod(0o755)
        return str(copy)

    def start(self, version, text, **options):
        self.agent = Agent(self.scratch, self.vault.address, program=version and self.release(version), **options)
        return self.agent.configure(text).start()

    def check(self, status, text=None, env=None):
        """With a text, the operator has edited the configuration, and the running agent has not read it."""
        if text:
            self.agent.configure(text)
        done = subprocess.run([PROGRAM, *self.agent.words, "-config", self.agent.config_file, "-check=live"], capture_output=True,
                              text=True, check=False, timeout=60, env={**base_env(), **(env or {})})
        assert done.returncode == status and "Result: " in done.stdout, done.stdout + done.stderr
        assert (" 0 failing" in done.stdout) == (status != 1)
        return parse_rows(self.agent, done.stdout)

    def execute(self, *options):
        """Start a program under exec, and wait until the agent has saved its consumer."""
        name = f"{self.agent.name}x{os.getpid()}x{len(self.programs)}"
        (self.top / name).symlink_to(shutil.which("sh"))
        words = [CLIENT, "-socket", self.agent.socket, "exec", *options, "-env", "U=db.username", "--", self.top / name,
                 "-c", "sleep 600", "-on-change"]
        self.programs.append(Process("exec", words, self.top / f"{name}.log", base_env()))
        self.programs[-1].wait_for("its consumer to be saved", lambda: name in self.agent.read("state/secret-db.json"))
        return name, self.programs[-1]


@pytest.fixture
def site(scratch, tmp_path):
    before = os.umask(0o022)
    with FakeVault(tls=False) as vault:
        made = Site(scratch, vault, tmp_path)
        yield made
        for program in made.programs:
            program.stop()
        made.agent.stop()
        shutil.rmtree(made.top)
    os.umask(before)


@pytest.mark.quick
def test_undeclared_program_fails_until_it_is_declared(site):
    site.start(FROM_2, LISTENER + db())
    assert site.check(0)["upgrade"].startswith(f"ok: leasekeeperd {FROM_2} is running")
    name, process = site.execute("-kill-after", "30s")
    assert "-on-change restart" in site.check(1)[f"exec of {name}, PID {process.pid}"]
    process.stop()
    declared, _ = site.execute("-on-change", "restart")
    assert not any(declared in row for row in site.check(0))


def test_every_declaration_passes(site):
    site.start(FROM_1, LISTENER + db())
    for options in (["-keep"], ["--on-change=ignore"], ["-restart-signal", "INT"], ["-restart-delay=0"],
                    ["-listen", f"127.0.0.1:{free_port()}"], ["-relay", f"PORT=127.0.0.1:{free_port()}"]):
        site.execute(*options)
    assert not any(row.startswith("exec") for row in site.check(0))


def test_program_without_a_visible_process_is_not_judged(site):
    site.start(FROM_2, LISTENER + db())
    assert site.agent.ask("GET", "secrets/db?consumer=exec-elsewhere-0123abcd").status == 200
    wait_until("the consumer to be saved", lambda: "elsewhere" in site.agent.read("state/secret-db.json"))
    assert site.check(0)["exec of elsewhere"].startswith("not checked: ")


def test_program_of_another_agent_is_not_named(site):
    other = site.start(UPGRADED, LISTENER + db())
    site.execute()
    site.start(FROM_2, LISTENER + db())
    assert not any(row.startswith("exec") for row in site.check(0))
    other.stop()


@pytest.mark.quick
def test_upgraded_site_passes(site):
    site.start(UPGRADED, LISTENER + db('file "@/db.json" {}') + template(site.top / "user", USER) + proxy('cache = "1m"'))
    site.execute()
    rows = site.check(0)
    assert not any(row.startswith(("upgrade", "exec", "old leases", "configuration")) for row in rows)


@pytest.mark.quick
@pytest.mark.parametrize("text", [VALUE, USER], ids=["rendered", "not rendered"])
def test_file_that_would_be_closed_fails_until_its_readers_are_named(site, text):
    path = site.top / "out"

    def config(keys=""):
        return template(path, text, f'command = "true"\n {keys}')

    site.start(FROM_1, config('perms = "0644"'))
    site.check(0)
    row = site.check(1, config())[str(path)]
    assert row.startswith("fails: ") and CLOSED in row
    group = f'group = "{os.getegid()}"\n'
    assert "covers every reader, and set perms" in site.check(1, config(group))[str(path)]
    assert "the mode would change" in site.check(3, config(group + 'perms = "0600"'))[str(path)]
    path.chmod(0o600)
    site.check(0)


@pytest.mark.parametrize(("version", "mode", "is_running", "status"), [
    (FROM_1, "agent", True, 1), (FROM_1, "", False, 1), (FROM_1, "agent", False, 3), (UPGRADED, "", True, 3),
], ids=["compatibility mode", "between one-shot runs", "switch from Vault Agent", "reopened after the upgrade"])
def test_closing_fails_only_before_an_upgrade(site, version, mode, is_running, status):
    path = site.top / "out"
    site.start(version, template(path, VALUE, 'perms = "0644"'), mode=mode)
    if not is_running:
        site.agent.stop()
    assert CLOSED in site.check(status, template(path, VALUE))[str(path)]


@pytest.mark.quick
def test_file_without_a_hook_differs_until_it_has_grace_or_a_hook(site):
    file = 'file "@/db.json" {}\n'
    site.start(FROM_2, LISTENER + db(file) + 'secret "kv" { path = "kv/app"\n file "@/kv.json" {} }')
    rows = site.check(3)
    assert [row for row in rows if row.startswith("old leases")] == ['old leases of "db"']
    assert rows['old leases of "db"'].startswith(OLD_LEASES)
    for keys in (file + 'grace = "30s"', file + HOOK, ""):
        site.check(0, LISTENER + db(keys))


def test_template_without_a_command_differs_until_its_secret_has_grace(site):
    def config(keys=""):
        return LISTENER + template("@/user", USER, f'perms = "0600"\n {keys}')

    site.start(FROM_2, config())
    assert site.check(3)["old leases of user"].startswith(OLD_LEASES)
    site.check(3, config() + db())
    for text in (config() + db('grace = "30s"'), config() + db(HOOK), config('command = "true"')):
        site.check(0, text)


def test_template_in_compatibility_mode_keeps_its_old_leases_as_before(site):
    site.start(FROM_2, template("@/user", USER, 'perms = "0600"'), mode="agent")
    assert "upgrade" in site.check(0)


def proxy(keys="", capabilities='"read"'):
    return (f'proxy "p" {{\n {ALLOW}\n path "kv/*" {{ capabilities = ["read", "list"] }}\n'
            f' path "kv/a/*" {{ capabilities = [{capabilities}]\n {keys} }}\n}}\n')


@pytest.mark.parametrize(("version", "keys", "status"), [
    (FROM_1, "", 3), (FROM_2, "", 0), (FROM_2, 'cache = "1m"', 3), (FROM_2, "share = false", 3)])
def test_rule_that_begins_to_restrict_differs(site, version, keys, status):
    site.start(version, LISTENER + proxy(keys))
    assert ("restricts path" in site.check(status).get("configuration", "")) == (status == 3)
    site.check(0, LISTENER + proxy(keys, '"read", "list"'))


@pytest.mark.parametrize(("version", "status"), [(FROM_1, 3), (FROM_2, 0)])
def test_exec_block_that_begins_to_revoke_differs(site, version, status):
    text = f'env_template "U" {{ contents = "{USER}" }}\nexec {{ command = ["sleep", "600"] }}\n'
    env = {"RUNTIME_DIRECTORY": str(site.top)}
    site.agent = Agent(site.scratch, site.vault.address, program=site.release(version))
    site.agent.configure(text, state_dir=False).start(env)
    assert ("revokes its leases when it stops" in site.check(status, env=env).get("configuration", "")) == (status == 3)
    site.agent.configure(text + 'on_stop = "keep"', state_dir=False)
    site.check(0, env=env)
    site.agent.process.popen.terminate()
    site.agent.wait()
    site.agent.process = None


def test_socket_that_loses_its_group_differs(site):
    def config(keys=""):
        return f'api_proxy {{ use_auto_auth_token = true }}\nlistener "unix" {{ address = "@/agent.sock"\n {keys} }}\n'

    def warnings(text):
        return site.check(3, text).get("configuration", "")  # An open proxy always differs.

    site.start(FROM_1, config('socket_mode = "0660"'), mode="agent")
    assert "changes from 0660 to 0640" in warnings(config())
    assert not warnings(config('socket_mode = "0660"'))


def test_deleted_credential_on_a_disk_differs_until_it_is_delivered_or_its_deletion_is_stated(site):
    def login(keys=""):
        return Login(f'method "approle" {{ config {{ role_id_file_path = "@/role-id"\n secret_id_file_path = "{file}"\n {keys} }} }}',
                     lambda: {"role-id": "role"})

    with tempfile.TemporaryDirectory(dir="/var/tmp") as disk:
        if subprocess.check_output(["stat", "-f", "-c", "%T", disk], text=True).strip() in ("tmpfs", "ramfs"):
            pytest.skip("/var/tmp is not on a disk")
        file, removal = Path(disk, "secret-id"), "remove_secret_id_file_after_reading = true"
        file.write_text("secret")
        site.start(FROM_1, LISTENER + db(), login=login(removal))
        wait_until("the file to be deleted", lambda: not file.exists())
        site.check(0)
        site.agent.login = login()
        assert "is on a disk" in site.check(3, LISTENER + db())["configuration"]
        file.write_text("secret")
        site.check(0)


def test_run_that_saves_no_login_is_named(site):
    site.agent = Agent(site.scratch, site.vault.address)
    text = "exit_after_auth = true\n" + template("@/user", USER, 'perms = "0600"')
    env = {"RUNTIME_DIRECTORY": str(site.top), "CI": "true"}
    site.agent.configure(text, state_dir=False)
    assert "no login is saved, because the variable CI is set" in site.check(0, env=env)["state"]
    assert "state" not in site.check(0, env={**env, "CI": ""})
    assert "state" not in site.check(0, text, env)


def test_socket_of_a_stopped_agent_gets_no_connection(site):
    """Under a socket unit, a connection would start the agent."""
    site.start(FROM_2, LISTENER + db()).stop()
    with socket.create_server(site.agent.socket, family=socket.AF_UNIX) as unit:
        assert "upgrade" not in site.check(0)
        assert not select.select([unit], [], [], 0)[0]


def test_agent_is_found_behind_a_link_to_its_state(site):
    site.start(FROM_2, LISTENER + db())
    (site.top / "link").symlink_to(site.agent.dir)
    site.agent.edit(str(site.agent.state), f"{site.top}/link/state")
    name, process = site.execute()
    assert f"exec of {name}, PID {process.pid}" in site.check(1)


def test_agent_on_another_socket_is_reported_as_not_checked(site):
    site.start(FROM_2, LISTENER + db())
    assert site.check(0, LISTENER.replace("agent.sock", "new.sock") + db())["upgrade"].startswith("not checked: ")


@pytest.mark.root
def test_procedure_of_the_upgrade_page(site):
    check, rotate = blocks_in(section_of("docs/UPGRADING.md", "The procedure"))
    package = site.top / "package"
    for name, content in (("usr/sbin/leasekeeperd", PROGRAM.read_bytes()), ("DEBIAN/control", CONTROL.encode())):
        (package / name).parent.mkdir(parents=True)
        (package / name).write_bytes(content)
        (package / name).chmod(0o755)
    subprocess.run(["dpkg-deb", "-Znone", "--build", package, site.top / "leasekeeper-agent_VERSION_amd64.deb"], check=True)

    def paste(block):
        script = block.replace("-u leasekeeper", "-u root").replace("/etc/leasekeeper/agent.hcl", str(site.agent.config_file))
        script = script.replace("-p /opt", f"-p {site.top}")
        env = {**base_env(), "PATH": f"{bin_dir()}:/usr/sbin:/usr/bin:/sbin:/bin", "LEASEKEEPER_SOCKET": site.agent.socket}
        return subprocess.run(plain_shell.arguments(script), cwd=site.top, env=env, capture_output=True, text=True, check=False)

    site.start(FROM_2, LISTENER + db('grace = "1s"\n mint_burst = 10'))
    _, server = site.execute()
    assert paste(check).stdout.endswith("1 failing.\nstatus 1\n")
    forgotten = paste(rotate.replace("-timeout 5m", "-timeout 10s"))
    assert forgotten.returncode != 0 and "-on-change restart" in forgotten.stderr
    server.stop()
    site.execute("-on-change", "restart")
    assert paste(check).stdout.endswith("0 failing.\nstatus 0\n")
    wait_until("the old lease to be revoked", lambda: len(site.vault.model.leases) == 1)
    before = set(site.vault.model.leases)
    done = paste(rotate)
    assert done.returncode == 0 and done.stdout.endswith("\nok\n"), done.stdout + done.stderr
    wait_until("the old lease to be revoked", lambda: not before & set(site.vault.model.leases))
