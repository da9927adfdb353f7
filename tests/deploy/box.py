"""A machine with systemd as PID 1 (a container), the package in it, and what a test asks of both."""

import base64
import contextlib
import fcntl
import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import uuid

from servers import TOP

# stand.py makes the modules of compose/ importable: it stands first.
from stand import Stand
from daemons import App
from servers import Failed
import plain_shell
import provision
import servers

SUITE = os.environ.get("DEPLOY_SUITE", "bookworm")
SYSTEM = ["ca-certificates", "dbus", "libnss-systemd", "procps", "systemd", "systemd-sysv"]
WORK = os.path.join(TOP, "build", "deploy")
RUN_ID = os.environ.get("PYTEST_XDIST_TESTRUNUID") or uuid.uuid4().hex
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends"
# Reads one command per line, in base64, and replies with its exit status, output and error output.
SHELL_LOOP = """while read -r line; do
        printf '%s' "$line" | base64 -d >/dev/shm/test-command
        /bin/sh /dev/shm/test-command >/dev/shm/test-out 2>/dev/shm/test-err </dev/null
        printf '%s o%s e%s\\n' "$?" "$(base64 -w0 /dev/shm/test-out)" "$(base64 -w0 /dev/shm/test-err)"
done"""
# mount --make-rshared: systemd prepares credentials in a mount namespace of its own and relies on propagation to bring
# them back. SYS_PTRACE: PrivateUsers= together with ProtectProc=. The host's network: so that servers and clients on its
# loopback are the same for both; without NET_ADMIN the box cannot change it.
BOX_FLAGS = ["--cgroupns=host", "-v", "/sys/fs/cgroup:/sys/fs/cgroup:rw", "--cap-add", "SYS_ADMIN", "--cap-add", "SYS_PTRACE",
             "--security-opt", "seccomp=unconfined", "--security-opt", "apparmor=unconfined", "--network", "host",
             "--tmpfs", "/tmp:exec", "--stop-signal", "SIGRTMIN+3", "-e", "container=docker"]
BOX_COMMAND = ["-c", "mount --make-rshared / && exec /sbin/init"]


def run(*words, **kwargs):
    """Return: what it printed. Raises Failed with what it said."""
    done = subprocess.run(words, capture_output=True, text=True, check=False, **kwargs)
    if done.returncode:
        raise Failed(f"{' '.join(words[:6])} ended with {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
    return done.stdout


def install_on_host(*packages):
    run(os.path.join(TOP, "systemd", "apt-install.sh"), *packages)


def wait_until(what, condition, seconds=120, step=0.1):
    """Like servers.wait_until(), for conditions that start processes. The pause grows to a second, so that a long wait stays cheap."""
    began = time.monotonic()

    def paced():
        time.sleep(min((time.monotonic() - began) / 5, max(1 - step, 0)))
        return condition()
    return servers.wait_until(what, paced, seconds, step)


@contextlib.contextmanager
def locked(name):
    """Exclude the other pytest workers. Yield the lock file."""
    os.makedirs(WORK, exist_ok=True)
    with open(os.path.join(WORK, f"{name}.lock"), "a+", encoding="utf-8") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        yield f


def once(name, build):
    """Call build() once per run, in the first worker that needs it. The other workers wait. Return its result, through JSON."""
    with locked(name) as f:
        f.seek(0)
        run_id, _, result = f.read().partition(" ")
        if run_id != RUN_ID:
            result = json.dumps(build())
            f.truncate(0)
            f.write(f"{RUN_ID} {result}")
        return json.loads(result)


def has_image(name):
    return subprocess.run(["docker", "image", "inspect", name], capture_output=True, check=False).returncode == 0


def earlier_version(deb, folder):
    """Return a copy of the package whose version, and dependency on that version, sorts just before the real one."""
    tree = tempfile.mkdtemp(dir=folder)
    run("dpkg-deb", "-R", deb, tree)
    control = os.path.join(tree, "DEBIAN", "control")
    version = run("dpkg-deb", "-f", deb, "Version").strip()
    with open(control, encoding="utf-8") as f:
        text = f.read()
    for field in (f"Version: {version}", f"(= {version}"):
        text = text.replace(field, field + "~earlier")
    with open(control, "w", encoding="utf-8") as f:
        f.write(text)
    path = os.path.join(folder, os.path.basename(deb))
    run("dpkg-deb", "--root-owner-group", "-Znone", "-b", tree, path)
    shutil.rmtree(tree)
    return path


def depends_of(debs):
    """Return the names of the packages that these depend on, apart from each other."""
    depends = ",".join(run("dpkg-deb", "-f", deb, "Depends") for deb in debs).replace("\n", " ").split(",")
    return {word.split("|")[0].split("(")[0].strip() for word in depends} - {"leasekeeper-agent"}


def derive_image(base, command):
    """Return the name of the image that results from running the command in base. An earlier run's image is reused."""
    tag = hashlib.sha256(f"{base} {command}".encode()).hexdigest()[:12]
    name, container = f"leasekeeper-deploy:{SUITE}-{tag}", f"leasekeeper-deploy-{os.getpid()}-{tag}"
    with locked(f"image-{tag}"):
        if not has_image(name):
            try:
                run("docker", "run", "--name", container, "--pull", "never", "--network", "host", base, "/bin/sh", "-ec", command)
                run("docker", "commit", container, name)
            finally:
                subprocess.run(["docker", "rm", "-f", container], capture_output=True, check=False)
    return name


def make_image(base, debs, system=(*SYSTEM, "polkitd")):
    """Return an image with systemd and the packages' dependencies. Unlike in base, dpkg installs documentation there."""
    packages = " ".join(sorted({*depends_of(debs), *system}))
    return derive_image(base, f"rm /etc/dpkg/dpkg.cfg.d/unread; apt-get update -qq; {INSTALL} {packages}; "
                              "rm /var/cache/apt/archives/*.deb")


class Machine:
    """What a test asks of a machine with systemd, whatever it is made of."""

    host = "127.0.0.1"  # by which it reaches the servers, and on which notesd listens
    listen = "127.0.0.1"

    def exchange(self, line):
        """Send a line to the machine's SHELL_LOOP and return its reply."""
        raise NotImplementedError

    def try_sh(self, command, text=None):
        """Return: as subprocess.run() does, of the command in the machine."""
        script = command
        if text is not None:
            script = f"printf %s {base64.b64encode(text.encode()).decode()} | base64 -d | {{ {command}\n}}"
        reply = self.exchange(base64.b64encode(script.encode()) + b"\n").decode().split()
        if len(reply) != 3:
            raise Failed(f"the machine's shell exited during: {command}")
        out, err = (base64.b64decode(word[1:]).decode(errors="replace") for word in reply[1:])
        return subprocess.CompletedProcess(command, int(reply[0]), out, err)

    def copy_in(self, source, path):
        raise NotImplementedError

    def wait_up(self, seconds=120):
        def state():
            shown = self.try_sh("systemctl is-system-running").stdout.strip()
            if shown == "degraded":
                raise Failed("units failed at boot:\n" + self.try_sh("systemctl --no-pager --failed").stdout)
            return shown == "running"
        wait_until("the box to be up", state, seconds, 0.2)

    def sh(self, command, text=None):
        """Return: what the command printed. Raises Failed unless it ended with 0."""
        done = self.try_sh(command, text)
        if done.returncode:
            raise Failed(f"in the box, {command}: ended with {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
        return done.stdout

    def try_paste(self, script: str, setup: str = "") -> subprocess.CompletedProcess:
        """Run commands from the manual as a reader's shell does. The status is that of the first command that failed."""
        return self.try_sh(f"cd && timeout 120 {plain_shell.command_line(script, setup)}")

    def paste(self, script: str, setup: str = "") -> str:
        """Like try_paste(), but return the output, and raise Failed if any command failed."""
        done = self.try_paste(script, setup)
        if done.returncode:
            raise Failed(f"in the box, {script}: exited with {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
        return done.stdout

    def put(self, path, text, mode="0644", owner="root:root"):
        self.sh(f"mkdir -p $(dirname {path}) && umask 077 && cat >{path} && chown {owner} {path} && chmod {mode} {path}", text)

    def install(self, debs, command="dpkg -i"):
        """As an operator does, with nobody at the keyboard. Return: what dpkg said."""
        for deb in debs:
            self.copy_in(deb, f"/var/tmp/{os.path.basename(deb)}")
        said = self.sh(f"DEBIAN_FRONTEND=noninteractive {command} /var/tmp/*.deb 2>&1 </dev/null")
        self.sh("rm /var/tmp/*.deb")
        return said

    def show(self, unit, *properties):
        """Return: the unit's properties, as texts."""
        shown = self.sh(f"systemctl show {unit} " + " ".join(f"-p {p}" for p in properties))
        return dict(line.split("=", 1) for line in shown.splitlines())

    def is_active(self, unit):
        return self.try_sh(f"systemctl is-active --quiet {unit}").returncode == 0

    def wait_state(self, unit: str, state: str) -> None:
        """A daemon can respond before systemd knows that it is ready, and an unneeded socket stops only after its service."""
        wait_until(f"{unit} to be {state}", lambda: self.show(unit, "ActiveState")["ActiveState"] == state)

    def drop_in(self, unit, text):
        self.put(f"/etc/systemd/system/{unit}.d/test.conf", text)
        self.sh("systemctl daemon-reload")

    def pid(self, unit):
        return int(self.show(unit, "MainPID")["MainPID"])

    def restarts(self, unit):
        return int(self.show(unit, "NRestarts")["NRestarts"])

    def messages(self, match: str) -> str:
        """Return the messages that these arguments of journalctl select, once journald has stored all that were sent."""
        return self.sh(f"journalctl --sync && journalctl -q --no-pager -o cat {match}")

    def journal(self):
        return self.try_sh("journalctl -q --no-pager -o short-precise").stdout


class Box(Machine):
    """A container. One shell runs all commands, because docker exec costs far more than most of them."""

    def __init__(self, image, run_dir=None):
        """run_dir is a directory on a tmpfs of the host. It becomes the box's /run, so that other containers can mount parts of it."""
        self.run_dir = run_dir
        runtime = ["-v", f"{run_dir}:/run"] if run_dir else ["--tmpfs", "/run:exec"]
        self.name = run("docker", "run", "-d", "--pull", "never", *BOX_FLAGS, *runtime, "--entrypoint", "/bin/sh", image,
                        *BOX_COMMAND).strip()[:12]
        self._open_shell()

    def _open_shell(self):
        self._shell = subprocess.Popen(["docker", "exec", "-i", self.name, "/bin/sh", "-c", SHELL_LOOP],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def _close_shell(self):
        self._shell.kill()
        self._shell.communicate()

    def exchange(self, line):
        self._shell.stdin.write(line)
        self._shell.stdin.flush()
        return self._shell.stdout.readline()

    def copy_in(self, source, path):
        run("docker", "cp", source, f"{self.name}:{path}")

    def reboot(self, while_down=lambda: None):
        self._close_shell()
        run("docker", "stop", "-t", "120", self.name)
        if self.run_dir:
            run("find", self.run_dir, "-mindepth", "1", "-delete")
        while_down()
        run("docker", "start", self.name)
        self._open_shell()

    def remove(self):
        self._close_shell()
        subprocess.run(["docker", "rm", "-f", "-v", self.name], capture_output=True, check=False)


class Deployment:
    """The package in a machine, set up as leasekeeperd(8) says, on servers of the host."""

    def __init__(self, box, scratch, pair, log_dir):
        self.box = box
        self.stand = Stand(scratch, pair, log_dir)
        self.vault, self.mariadb = self.stand.vault, pair.mariadb
        self.app = App(scratch, None, pair.root_ca, name=f"{self.stand.tag}-notesd")
        self.bao = pair.bao

    def dbinfo(self):
        return {"host": self.box.host, "port": self.mariadb.port, "database": self.stand.names.database}

    def agent_config(self):
        names = self.stand.names
        return f"""
vault {{
  address = "https://{self.box.host}:{self.bao.port}"
  ca_cert = "/etc/leasekeeper/vault-ca.pem"
  tls_server_name = "localhost"
}}
auto_auth {{
  method "approle" {{
    config {{
      role_id_file_path   = "/etc/leasekeeper/role-id"
      secret_id_file_path = "/run/credentials/leasekeeperd.service/secret-id"
    }}
  }}
}}
listener "unix" {{
  address      = "/run/leasekeeper/agent.sock"
  socket_mode  = "0660"
  socket_group = "notes"
}}
secret "db" {{
  path  = "{names.creds_path}"
  grace = "5s"
  allow {{ user = "notes" }}
  file "/run/leasekeeper/out/db.env" {{
    format = "env"
    group  = "notes"
  }}
}}
secret "dbinfo" {{
  path = "{names.kv1_path}"
  allow {{ user = "notes" }}
}}
certificate "tls" {{
  path        = "{names.sign_path}"
  common_name = "notes.localhost"
  alt_names   = ["localhost"]
  ip_sans     = ["127.0.0.1"]
  ttl         = "24h"
  grace       = "5s"
  allow {{ user = "notes" }}
}}
"""

    def provision(self):
        self.stand.provision(default_ttl="1h", max_ttl="24h", quota=True, dbinfo=self.dbinfo())

    def configure(self):
        """What an operator writes down once: the configuration, the CA, role-id and the encrypted secret-id."""
        with open(self.bao.ca_file, encoding="utf-8") as f:
            self.box.put("/etc/leasekeeper/vault-ca.pem", f.read())
        self.box.put("/etc/leasekeeper/agent.hcl", self.agent_config(), "0640", "root:leasekeeper")
        self.box.put("/etc/leasekeeper/role-id", provision.role_id(self.vault, self.stand.names), "0640", "root:leasekeeper")
        self.box.sh("mkdir -p -m 0700 /etc/credstore.encrypted && systemd-creds encrypt --with-key=host --name=secret-id - "
                    "/etc/credstore.encrypted/leasekeeper.secret-id", provision.secret_id(self.vault, self.stand.names))
        at = [f"{self.box.listen}:{port}" for port in (self.app.port, self.app.tls_port)]
        self.box.put("/etc/default/notesd", f'NOTESD_LISTEN="http://{at[0]} https://{at[1]}"\n')
        self.box.drop_in("notesd.socket", f"[Socket]\nListenStream=\nListenStream={at[0]}\nListenStream={at[1]}\n")

    def start(self):
        self.box.sh("systemctl enable --now leasekeeperd notesd")
        self.wait_ready()

    def wait_ready(self, seconds=120):
        wait_until("the agent to be active", lambda: self.box.is_active("leasekeeperd"), seconds)
        wait_until("notesd to be ready", self.app.is_ready, seconds)

    def status(self):
        return json.loads(self.box.sh("leasekeeper status -json"))

    def versions(self):
        return {s["name"]: s["version"] for s in self.status()["secrets"]}

    def logins(self):
        """Return: how many logins the server has granted in all."""
        return sum(1 for e in self.bao.audit_entries("auth/approle/login") if e["type"] == "response" and not e.get("error")
                   and e["request"].get("path") == "auth/approle/login" and e.get("response", {}).get("auth"))

    def keep_logs(self, test_name):
        folder = os.path.join(self.stand.log_dir, "deploy-" + test_name)
        os.makedirs(folder, exist_ok=True)
        with open(os.path.join(folder, "journal"), "w", encoding="utf-8") as f:
            f.write(self.box.journal())
        return os.path.join(folder, "journal")

    def remove(self):
        self.box.remove()


def carry_load(load, requests=20):
    """Wait until every client has sent that many more requests. A client sends at most 20 per second."""
    targets = [(client, client.requests + requests) for client in load.clients]
    servers.wait_until(f"{requests} more requests from each client", lambda: all(c.requests >= n for c, n in targets), 120)


def settle(deployment, load, requests=20):
    """Keep the load on for a while, because an event may break something a little later."""
    carry_load(load, requests)
    assert deployment.box.is_active("notesd")


class Unchanged:
    """Neither a login nor a lease comes in the meantime, and the versions stay."""

    def __init__(self, deployment):
        self._deployment = deployment

    def _look(self):
        d = self._deployment
        return {"logins": d.logins(), "leases": d.stand.mints(), "users": d.stand.users(), "versions": d.versions()}

    def __enter__(self):
        self._before = self._look()

    def __exit__(self, kind, error, trace):
        if kind is None:
            assert self._look() == self._before


def exposure(deployment, unit):
    shown = deployment.box.sh(f"systemd-analyze security --no-pager {unit}")
    return float(re.search(r"Overall exposure level for \S+: ([0-9.]+)", shown).group(1))


def listing(deployment):
    """All that lies there, but what every package's coming and going leaves in logs and lists."""
    shown = deployment.box.sh(
        "find / -xdev \\( -path /proc -o -path /sys -o -path /var/log -o -path /var/lib/dpkg -o -path /var/cache -o -path /tmp "
        "-o -path /var/tmp -o -name '*-' -path '/etc/*' \\) -prune -o -print; find /run /etc/passwd /etc/group -name '*leasekeeper*'")
    accounts = deployment.box.sh("cat /etc/passwd /etc/group /etc/shadow /etc/gshadow | cut -d: -f1")
    return set(shown.splitlines()), accounts
