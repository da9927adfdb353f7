"""Two hosts with systemd and sshd, and a copy of docs/examples/ansible that a test edits and runs as a user would."""

import contextlib
import dataclasses
import json
import os
import re
import shutil
import subprocess
import urllib.request
from pathlib import Path

import pymysql
import yaml

import plain_shell
from box import INSTALL, TOP, Box, derive_image, run, wait_until
from daemons import bin_dir
from manual import blocks_in, replace_all, section_of
from programs import bao_program
from servers import free_port

EXAMPLES = Path(TOP, "docs/examples/ansible")
SETTINGS = "roles/leasekeeper_settings/defaults/main.yml"
CONFIG = "/etc/leasekeeper/agent.hcl"
SECRET_ID = "/etc/credstore.encrypted/leasekeeper.secret-id"
# Records each program's arguments and environment, and all that is written, with the path of the file.
STRACE = "strace -f -qq -y -v -s 4000000 -e trace=execve,write,writev,pwrite64 -e signal=none -o"
# Like a new cloud image, a host has no package lists, and lacks a dependency of the agent. Its only source is a local directory.
EMPTY_APT_LISTS = """mkdir /srv/apt; cd /srv/apt; apt-get download -qq libjansson4; mv *.deb jansson.deb; dpkg --purge libjansson4
{ dpkg-deb -f jansson.deb; echo 'Filename: ./jansson.deb'; stat -c 'Size: %s' jansson.deb
  echo "SHA256: $(sha256sum <jansson.deb | cut -c -64)"; } >Packages
rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*; echo 'deb [trusted=yes] copy:/srv/apt ./' >/etc/apt/sources.list"""
APPLICATION = """import http.server, os, pymysql

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            pymysql.connect(host="127.0.0.1", port=int(os.environ["DB_PORT"]), database=os.environ["DB_NAME"],
                            user=os.environ["DB_USER"], password=os.environ["DB_PASSWORD"]).close()
        except pymysql.Error:
            return self.send_error(500)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(os.environ["DB_USER"].encode())

http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""
UNIT = """[Service]
User=myapp
Restart=on-failure
RestartSec=2
KillMode=mixed
Environment=PORT={port}
ExecStart=leasekeeper exec -on-change restart -env DB_USER=db.username -env DB_PASSWORD=db.password -env DB_PORT=dbinfo.port \\
  -env DB_NAME=dbinfo.database -- python3 /srv/app.py
"""


def host_image(image):
    """The boxes share this machine's network, so sshd must never listen. Each connection starts its own with docker exec."""
    return derive_image(image, "mkdir -p /etc/ssh; touch /etc/ssh/sshd_not_to_be_run; apt-get update -qq; "
                               f"{INSTALL} openssh-server sudo strace python3-apt python3-pymysql; "
                               f"systemctl mask ssh.service ssh.socket; {EMPTY_APT_LISTS}")


class Host(Box):
    def __init__(self, image, alias, directory):
        super().__init__(image)
        self.alias, self.port = alias, free_port()
        self.key, self.control = directory / "key", directory / f"{alias}.ssh"
        self._master = None

    def prepare(self):
        """Create what a site has before it installs the agent: an account for Ansible, and the program."""
        self.wait_up()
        self.sh("useradd --system --user-group myapp && useradd -m -p '*' deploy")
        self.put("/etc/ssh/deploy.keys", self.key.with_suffix(".pub").read_text())
        self.put("/etc/sudoers.d/deploy", "deploy ALL=(ALL) NOPASSWD: ALL\nDefaults !fqdn\n", "0440")
        self.put("/srv/app.py", APPLICATION)
        self.put("/etc/systemd/system/myapp.service", UNIT.format(port=self.port))
        self.connect()

    def connect(self, wrapper=""):
        """Open the SSH connection that Ansible shares."""
        self.disconnect()
        self.sh("mkdir -p /run/sshd")
        sshd = f"docker exec -i {self.name} {wrapper} /usr/sbin/sshd -i -o UsePAM=no -o AuthorizedKeysFile=/etc/ssh/deploy.keys"
        self._master = subprocess.Popen(
            ["ssh", "-F", "none", "-M", "-N", "-S", self.control, "-i", self.key, "-o", f"ProxyCommand={sshd}", "-o", "BatchMode=yes",
             "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR", f"deploy@{self.alias}"],
            stdin=subprocess.DEVNULL)
        wait_until(f"the SSH connection to {self.alias}", self.control.exists)

    def disconnect(self):
        if self._master:
            self._master.terminate()
            self._master.wait()
            self._master = None

    def reboot(self):
        self.disconnect()
        super().reboot()
        self.wait_up()
        self.connect()

    def start_program(self):
        self.sh("systemctl restart myapp")
        wait_until("the program to respond", self.served_user)

    def remove(self):
        self.disconnect()
        super().remove()

    def variables(self):
        # Without the shared connection, ssh must fail rather than look the name up.
        return {"ansible_user": "deploy", "ansible_python_interpreter": "/usr/bin/python3", "program_port": self.port,
                "ansible_ssh_args": f"-F none -o ControlPath={self.control} -o ProxyCommand=false"}

    def status(self):
        return json.loads(self.sh("leasekeeper status -json"))

    def secret_names(self):
        return {secret["name"] for secret in self.status()["secrets"]}

    def credentials(self):
        return json.loads(self.sh("runuser -u myapp -- leasekeeper get db"))["data"]

    def secret_id(self):
        return self.sh(f"systemd-creds decrypt --name=secret-id {SECRET_ID} -").strip()

    def served_user(self):
        """Return the database user with which the program works, or None."""
        with contextlib.suppress(OSError):
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with direct.open(f"http://127.0.0.1:{self.port}/", timeout=60) as response:
                return response.read().decode()
        return None

    def processes(self):
        return {"agent": self.pid("leasekeeperd"), "program": self.sh("pgrep -u myapp")}

    def snapshot(self):
        """Return what a run that has nothing to do, or that stops at an earlier host, must leave alone."""
        files = self.sh(f"find /etc/leasekeeper {SECRET_ID} /etc/systemd/system -type f -printf '%p %i %C@\\n' | sort")
        return {"files": files, "versions": {s["name"]: s["version"] for s in self.status()["secrets"]}, **self.processes()}


@dataclasses.dataclass
class Play:
    """The result of ansible-playbook."""

    status: int
    output: str

    def count(self, counter):
        """Return a counter of the recap, for each host that the play has reached."""
        return {host: int(n) for host, n in re.findall(rf"^(\w+) +: (?=ok=).*?\b{counter}=(\d+)", self.output, re.M)}

    def advice(self, name):
        """Return the command that leak.yml has printed for a secret."""
        return re.search(rf'"NOT DONE for {name}: .*: ({re.escape(bao_program())} .*)"', self.output)[1]

    def failed_task(self):
        return re.findall(r"^TASK \[(.*)\]", self.output[:self.output.rindex("\nfatal: ")], re.M)[-1]


class Fleet:
    def __init__(self, directory, stand):
        self.directory, self.stand, self.hosts = directory, stand, []
        self.project = directory / "project"

    def boot(self, image, package):
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(self.directory / "key"))
        for alias in ("first", "second"):
            self.hosts.append(Host(image, alias, self.directory))
            self.hosts[-1].prepare()
        shutil.copytree(EXAMPLES, self.project)
        shutil.copy(package, self.project / "leasekeeper-agent.deb")
        shutil.copy(self.stand.bao.ca_file, self.project / "vault-ca.pem")
        names = self.stand.names
        self.edit("inventory.yml", yaml.safe_dump({"all": {"hosts": {host.alias: host.variables() for host in self.hosts}}}))
        self.replace("agent.hcl.j2", {'"database/creds/notes"': f'"{names.creds_path}"\n  grace = "2s"\n  mint_burst = 20',
                                      "kv/notes/dbinfo": names.kv1_path})
        self.replace(SETTINGS, {"https://vault.example.org:8200": self.stand.bao.address,
                                "role: notes": f"role: {names.role}", "command: vault": f"command: {bao_program()}"})

    def remove(self):
        for host in self.hosts:
            host.remove()

    def edit(self, name, text):
        (self.project / name).write_text(text)

    def replace(self, name, replacements):
        """Edit a file of the project. Return its previous text."""
        text = (self.project / name).read_text()
        assert all(old in text for old in replacements)
        self.edit(name, replace_all(text, replacements))
        return text

    @contextlib.contextmanager
    def changed(self, name, replacements):
        before = self.replace(name, replacements)
        try:
            yield
        finally:
            self.edit(name, before)

    def environment(self, server=None):
        """Return the environment of an administrator who is logged in to the server, and who prefers JSON output."""
        server = server or self.stand.bao
        return {"PATH": os.environ["PATH"], "HOME": str(self.directory), "LC_ALL": "C.UTF-8", "VAULT_ADDR": server.address,
                "VAULT_CACERT": server.ca_file, "VAULT_TOKEN": server.vault().token, "VAULT_FORMAT": "json",
                "ANSIBLE_HOME": str(self.directory / "ansible")}

    def play(self, playbook, *options, wrapper=(), inventory="inventory.yml", logged_in_to=None, **variables):
        """Run with Ansible's default settings."""
        done = subprocess.run([*wrapper, "ansible-playbook", "-i", inventory, playbook, "-e", json.dumps(variables), *options],
                              cwd=self.project, env=self.environment(logged_in_to), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        print(done.stdout[-12000:])
        return Play(done.returncode, done.stdout)

    def shell(self, script):
        """Run commands in the project's directory, as the administrator."""
        return run(*plain_shell.arguments(script, f'vault() {{ {bao_program()} "$@"; }}'), cwd=self.project, env=self.environment(),
                   stdin=subprocess.DEVNULL)

    def write_policy(self):
        """Run the command of DEPLOYMENT.md on the example inventory. It connects to no host."""
        shutil.copy(self.project / "inventory.yml.example", self.project / "example.yml")
        block = blocks_in(section_of("docs/DEPLOYMENT.md", "Installing hosts"))[0]
        self.shell(replace_all(block, {"inventory.yml": "example.yml", "/usr/sbin": bin_dir(), "notes": self.stand.names.policy}))

    def install(self, *options, **variables):
        """Run install.yml, which must succeed."""
        play = self.play("install.yml", *options, **variables)
        assert play.status == 0
        return play

    def accepts(self, credentials):
        """Return whether the database lets this user log in."""
        try:
            pymysql.connect(host="127.0.0.1", port=self.stand.mariadb.port, user=credentials["username"],
                            password=credentials["password"]).close()
        except pymysql.OperationalError as error:
            assert error.args[0] in (1045, 1698), error
            return False
        return True

    def secret_ids(self, server=None):
        """Return how many secret IDs the role has."""
        status, text = (server or self.stand.bao).vault().raw("LIST", self.stand.names.secret_id_path)
        return 0 if status == 404 else len(json.loads(text)["data"]["keys"])
