"""Starts real servers in a scratch directory, each under its own user ID, and stops them.

programs.py selects OpenBao or HashiCorp Vault, and MariaDB or Oracle MySQL.
Used by the demo and by the tests. The secrets of a run (socket, state, root token, unseal key) lie on tmpfs only.
"""

import contextlib
import fcntl
import functools
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from ports import free_port
from programs import Failed, bao_program, is_mysql, is_vault, mysqld_program

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, os.path.join(TOP, "compose", "vault"))

import provision  # noqa: E402  (its folder is known only now)
from admin_api import AdminApi  # noqa: E402

ROOMY = 1 << 30  # bytes that must be free on tmpfs before the servers' data goes there
POLL_SECONDS = 0.02
DEADLINE_SECONDS = 60  # only ends a hang; a busy machine can stall a process for several seconds


class Ids:
    """The four user ids. Numbers without accounts; as root they are enforced, else all are the caller's."""

    def __init__(self):
        self.enforced = os.geteuid() == 0
        numbers = (64001, 64002, 64003, 64004) if self.enforced else (os.geteuid(),) * 4
        self.openbao, self.mariadb, self.agent, self.app = numbers
        self.app_group = self.app if self.enforced else os.getegid()
        self.stranger = 64005

    def give(self, path, uid, mode, gid=None):
        """Hands a file or folder to one of them."""
        if self.enforced:
            os.chown(path, uid, uid if gid is None else gid)
        os.chmod(path, mode)

    def prefix(self, uid, groups=()):
        """The words before a command that make it run as uid, without a way back, and end with us."""
        if not self.enforced:
            return ["setpriv", "--pdeathsig", "KILL"]
        groups = ["--groups", ",".join(map(str, groups))] if groups else ["--clear-groups"]
        return ["setpriv", "--reuid", str(uid), "--regid", str(uid), *groups, "--no-new-privs", "--inh-caps=-all",
                "--bounding-set=-all", "--pdeathsig", "KILL"]


def tmpfs_folders():
    """The folders on tmpfs that we may write to, best first."""
    kinds = {}
    with open("/proc/mounts", encoding="utf-8") as f:
        for line in f:
            _, where, kind = line.split()[:3]
            kinds[where] = kind
    # In a container, the agent treats a tmpfs on /run as a volume, and leaves the files there readable.
    is_container = os.path.exists("/.dockerenv") or os.path.exists("/run/.containerenv")
    candidates = ("/dev/shm", "/run") if is_container else ("/run", "/dev/shm")
    return [d for d in candidates if kinds.get(d) == "tmpfs" and os.access(d, os.W_OK)]


class Scratch:
    """The folder of one run. Goes with it."""

    def __init__(self, name="leasekeeper-demo", ids=None, seeds=None):
        """seeds: the attribute of that name of another Scratch, to share its initialised data directories."""
        self.ids = ids or Ids()
        places = tmpfs_folders()
        if not places:
            raise Failed("neither /run nor /dev/shm is a tmpfs that can be written to; secrets must not go to a disk")
        self.top = tempfile.mkdtemp(prefix=name + ".", dir=places[0])
        os.chmod(self.top, 0o711)
        space = os.statvfs(self.top)
        self._data = None
        if space.f_bavail * space.f_frsize < ROOMY:
            self._data = tempfile.mkdtemp(prefix=name + ".")
            os.chmod(self._data, 0o711)
        self._bin = None
        self._runnable = set()
        self.root = self.folder("root", os.geteuid(), 0o700)
        self.seeds = seeds or self.folder("seeds", os.geteuid(), 0o700, data=True)

    def folder(self, name, uid, mode, gid=None, data=False):
        """Makes a folder of the run. data: may lie on a disk where tmpfs is small."""
        path = os.path.join(self._data if data and self._data else self.top, name)
        os.mkdir(path)
        self.ids.give(path, uid, mode, gid)
        return path

    def initialise(self, kind, directory, install):
        """Fill a server's data directory. The first of its kind calls install(), which is slow, and the others get a copy."""
        seed = os.path.join(self.seeds, kind)
        with open(seed + ".lock", "w", encoding="ascii") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not os.path.exists(seed):
                install()
                subprocess.run(["mv", directory, seed], check=True)  # The two may be on different file systems.
        subprocess.run(["cp", "-a", "--sparse=always", seed, directory], check=True)

    def _can_run(self, path, uid):
        probe = [*self.ids.prefix(uid), "test", "-x", path]
        if (path, uid) not in self._runnable and subprocess.run(probe, stderr=subprocess.DEVNULL, check=False).returncode == 0:
            self._runnable.add((path, uid))
        return (path, uid) in self._runnable

    def _copy_path(self, name):
        if not self._bin:
            self._bin = tempfile.mkdtemp(prefix="leasekeeper-bin.")
            os.chmod(self._bin, 0o711)
        return os.path.join(self._bin, name)

    def program(self, path, uid, name=None):
        """Return: a path by which uid can run the program: the same, or a copy where a folder above is closed to it.

        There is one copy for each name, so a second program with the same file name needs a name of its own.
        """
        path = os.path.realpath(path)
        # HashiCorp's packages give vault a file capability, and the kernel refuses to run it without that in the bounding set.
        has_capabilities = self.ids.enforced and has_file_capabilities(path)
        if not has_capabilities and self._can_run(path, uid):
            return path
        copy = self._copy_path(name or os.path.basename(path))
        if has_capabilities and not os.path.exists(copy):
            shutil.copy(path, copy)  # Unlike a link, a copy has no extended attributes.
        if not os.path.exists(copy):
            for library in glob.glob(os.path.join(glob.escape(os.path.dirname(path)), "libmysqlclient.so.*")):
                link_or_copy(library, self._copy_path(os.path.basename(library)))  # make oracle puts it beside notesd
            link_or_copy(path, copy)
        return copy

    def installation(self, prefix, uid):
        """Like program(), for a whole installation prefix: its programs find their libraries by relative paths."""
        if self._can_run(prefix, uid):
            return str(prefix)
        copy = self._copy_path(os.path.basename(prefix) + ".prefix")
        if not os.path.exists(copy):
            shutil.copytree(prefix, copy, symlinks=True, copy_function=link_or_copy,
                            ignore=shutil.ignore_patterns("include", "man", "terminfo", "*.a"))
            os.chmod(copy, 0o755)
        return copy

    def remove(self):
        for path in (self.top, self._data, self._bin):
            if path:
                remove_tree(path)


def has_file_capabilities(path: str) -> bool:
    try:
        return "security.capability" in os.listxattr(path)
    except OSError:
        return False


def link_or_copy(source, target):
    try:
        os.link(source, target)
    except FileExistsError:
        pass
    except OSError:
        shutil.copy2(source, target)


def remove_tree(path):
    """Removes a folder with all in it, read-only folders too: without root they are closed to their own owner."""
    for folder, folders, _ in os.walk(path):
        for name in folders:
            below = os.path.join(folder, name)
            if not os.path.islink(below):
                with contextlib.suppress(OSError):
                    os.chmod(below, 0o700)
    shutil.rmtree(path, ignore_errors=True)
    if os.path.exists(path):
        print(f"could not remove {path}; it may hold secrets: remove it by hand", file=sys.stderr)


def write_private(path, text, mode=0o600):
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    os.fchmod(fd, mode)  # The umask must not narrow it.
    with os.fdopen(fd, "w", encoding="utf-8") as f:
        f.write(text)


def wait_until(what, condition, seconds=DEADLINE_SECONDS, step=POLL_SECONDS):
    """Calls condition() until it is true; its last value is returned. Raises Failed at the deadline."""
    deadline = time.monotonic() + seconds
    while True:
        is_last = time.monotonic() > deadline  # Read first, so that a stall of this process is followed by another check.
        value = condition()
        if value:
            return value
        if is_last:
            raise Failed(f"waited {seconds:g} s for {what}")
        # A long wait polls less often, because most conditions cost a request. A test that watches closely keeps its step.
        waited = seconds - (deadline - time.monotonic())
        time.sleep(step if step < POLL_SECONDS else max(step, min(waited / 20, 0.2)))


class Process:
    """A program that we started: its log, its end."""

    def __init__(self, name, command, log, env=None, pass_fds=()):
        self.name, self.log = name, log
        # A session of its own: Ctrl-C on our terminal is ours alone, and we end the rest in order.
        with open(log, "ab") as out:
            self.popen = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=env, cwd="/",
                                          pass_fds=pass_fds, start_new_session=True)
        self.when_ready = None  # usage() of that moment

    @property
    def pid(self):
        return self.popen.pid

    def running(self):
        return self.popen.poll() is None

    def send(self, number):
        if self.running():
            os.kill(self.popen.pid, number)

    def usage(self):
        """Return: (MB in memory, open descriptors, 0 where we may not count them)."""
        with open(f"/proc/{self.pid}/statm", encoding="ascii") as f:
            resident = int(f.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / (1 << 20)
        try:
            return resident, len(os.listdir(f"/proc/{self.pid}/fd"))
        except PermissionError:
            return resident, 0

    def cpu_seconds(self):
        """User and system time of all its threads so far."""
        with open(f"/proc/{self.pid}/stat", encoding="ascii") as f:
            fields = f.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def log_text(self):
        with open(self.log, encoding="utf-8", errors="replace") as f:
            return f.read()

    def wait_for(self, what, condition, seconds=DEADLINE_SECONDS):
        """As wait_until(), but a program that ended is not waited for."""
        def alive_or_done():
            value = condition()
            if not value and not self.running():
                raise Failed(f"{self.name} ended with {self.popen.returncode}:\n{self.tail()}")
            return value
        try:
            return wait_until(what, alive_or_done, seconds)
        except Failed as e:
            raise Failed(f"{e}\n{self.name} said:\n{self.tail()}" if "ended with" not in str(e) else str(e)) from None

    def tail(self, lines=15):
        return "\n".join(self.log_text().splitlines()[-lines:])

    def stop(self, number=signal.SIGTERM, seconds=30):
        """Return: the exit code. Ends it for certain."""
        self.send(number)
        try:
            return self.popen.wait(seconds)
        except subprocess.TimeoutExpired:
            self.popen.kill()
            return self.popen.wait()


def openssl(*words):
    run = subprocess.run(["openssl", *words], capture_output=True, text=True, check=False)
    if run.returncode:
        raise Failed(f"openssl {words[0]}: {run.stderr.strip()}")


class OpenBao:
    """One OpenBao or HashiCorp Vault server: TLS, raft on one node, audit file, initialised and unsealed. Not the -dev mode."""

    def __init__(self, scratch, name="openbao"):
        self.ids, self.name = scratch.ids, name
        self.title = "Vault" if is_vault() else "OpenBao"
        self.uid = self.ids.openbao
        self.folder = scratch.folder(name, self.uid, 0o700, data=True)
        self.keys = os.path.join(scratch.root, name)
        os.mkdir(self.keys, 0o700)
        self.program = scratch.program(bao_program(), self.uid)
        self.port = free_port()
        self.address = f"https://127.0.0.1:{self.port}"
        self.ca_file = os.path.join(scratch.top, f"{name}-ca.pem")
        self.audit_log = os.path.join(self.folder, "audit.log")
        self.log = os.path.join(self.folder, "server.log")
        self.process = None
        self._make_certificates()
        self._write_config()

    def _make_certificates(self):
        ca_key = os.path.join(self.keys, "ca.key")
        key, certificate = (os.path.join(self.folder, f) for f in ("tls.key", "tls.pem"))
        ec = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30"]
        openssl("req", "-x509", *ec, "-subj", "/CN=Leasekeeper scratch Vault CA", "-keyout", ca_key, "-out",
                self.ca_file, "-addext", "basicConstraints=critical,CA:TRUE", "-addext",
                "keyUsage=critical,keyCertSign,cRLSign")
        openssl("req", "-x509", *ec, "-CA", self.ca_file, "-CAkey", ca_key, "-subj", "/CN=localhost", "-keyout", key,
                "-out", certificate, "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-addext",
                "basicConstraints=critical,CA:FALSE", "-addext", "extendedKeyUsage=serverAuth")
        self.ids.give(key, self.uid, 0o600)
        self.ids.give(certificate, self.uid, 0o644)
        os.chmod(self.ca_file, 0o644)

    def _write_config(self):
        os.mkdir(os.path.join(self.folder, "data"))
        self.ids.give(os.path.join(self.folder, "data"), self.uid, 0o700)
        path = os.path.join(self.folder, "server.hcl")
        cluster = f"127.0.0.1:{free_port()}"
        # The multiplier makes the one node's election take 1 s instead of 5.
        write_private(path, f"""
api_addr = "{self.address}"
cluster_addr = "https://{cluster}"
storage "raft" {{
  path = "{self.folder}/data"
  node_id = "one"
  performance_multiplier = 1
}}
listener "tcp" {{
  address = "127.0.0.1:{self.port}"
  cluster_address = "{cluster}"
  tls_cert_file = "{self.folder}/tls.pem"
  tls_key_file = "{self.folder}/tls.key"
}}
{self._product_config(self.audit_log)}
""")
        self.ids.give(path, self.uid, 0o600)

    @staticmethod
    def _product_config(audit_log):
        """Vault requires a decision about mlock. OpenBao takes audit devices only from its file, Vault only by its API."""
        if is_vault():
            return "disable_mlock = true"
        return f'audit "file" "file" {{\n  options {{\n    file_path = "{audit_log}"\n    mode = "0600"\n  }}\n}}'

    def start(self):
        """Starts the server; the first time it is initialised too. Unsealed when this returns."""
        self.launch()
        vault = provision.Vault(self.address, self.ca_file)
        self._wait_for_answer(vault)
        is_new = not vault.read("sys/init")["initialized"]
        if is_new:
            keys = vault.write("sys/init", {"secret_shares": 1, "secret_threshold": 1})
            write_private(os.path.join(self.keys, "unseal-key"), keys["keys_base64"][0])
            write_private(os.path.join(self.keys, "root-token"), keys["root_token"])
        self.unseal()
        if is_new and is_vault():
            self.process.wait_for("Vault to be active", lambda: vault.raw("GET", "sys/health")[0] == 200)
            self.vault().write("sys/audit/file", {"type": "file", "options": {"file_path": self.audit_log, "mode": "0600"}})

    def launch(self):
        """Starts the process alone: it comes up sealed."""
        if not os.path.exists(self.log):
            write_private(self.log, "")
        env = {"PATH": "/usr/bin:/bin", "HOME": self.folder, "GOMAXPROCS": "2", "GOGC": "400", "CHECKPOINT_DISABLE": "1"}
        command = [*self.ids.prefix(self.uid), self.program, "server", f"-config={self.folder}/server.hcl"]
        self.process = Process(self.name, command, self.log, env)

    def _wait_for_answer(self, vault):
        def answers():
            try:
                return vault.raw("GET", "sys/seal-status")[0] == 200
            except OSError:
                return False
        self.process.wait_for(f"{self.title} to answer", answers)

    def _key(self, name):
        with open(os.path.join(self.keys, name), encoding="utf-8") as f:
            return f.read().strip()

    @functools.cached_property
    def _api(self):
        return AdminApi(self.address, self.ca_file)

    def vault(self):
        """Return: the API with the root token."""
        return self._api.with_token(self._key("root-token"))

    def unseal(self):
        vault = provision.Vault(self.address, self.ca_file)
        vault.write("sys/unseal", {"key": self._key("unseal-key")})
        self.process.wait_for(f"{self.title} to be active", lambda: vault.raw("GET", "sys/health")[0] == 200)

    def seal(self):
        self.vault().write("sys/seal")

    def audit_entries(self, containing=""):
        """Return: the audit log's entries so far, as dicts. `containing` saves parsing the lines that lack a string."""
        with open(self.audit_log, encoding="utf-8") as f:
            return [json.loads(line) for line in f if containing in line and line.endswith("\n")]

    def stop(self, number=signal.SIGTERM):
        if self.process:
            self.process.stop(number, seconds=15)
            self.process = None


class Database:
    """One real server with its general log on, a data folder of its own, TCP on 127.0.0.1 and a socket.

    A subclass has kind (as in provision.Settings), title, client_program, _install(), _command() and _init_sql().
    """

    def __init__(self, scratch, name=None):
        name = name or self.kind
        self.scratch, self.ids, self.name = scratch, scratch.ids, name
        self.uid = self.ids.mariadb
        self.folder = scratch.folder(name, self.uid, 0o711, data=True)
        self.data = os.path.join(self.folder, "data")
        # A server that starts removes the temporary tables that it finds, another server's too.
        self.tmp = os.path.join(self.folder, "tmp")
        os.mkdir(self.tmp)
        self.ids.give(self.tmp, self.uid, 0o700)
        self.socket = os.path.join(self.folder, f"{self.kind}.sock")
        self.general_log = os.path.join(self.folder, "general.log")
        self.log = os.path.join(self.folder, "server.log")
        self.port = free_port()
        self.client_config = os.path.join(scratch.root, f"{name}.cnf")
        self.options = []  # more words for the server's command line
        self.path = "/usr/bin:/bin"
        self.process = None
        from admin_sql import AdminSql  # needs PyMySQL, which the users of compose/stack.py may not have
        self._admin = AdminSql(self.client_config)
        self._password = provision.random_password()
        write_private(self.client_config, f"[client]\nuser=root\npassword={self._password}\nsocket={self.socket}\n")
        write_private(self.log, "")
        write_private(self.general_log, "")
        self.ids.give(self.general_log, self.uid, 0o600)
        self._install()

    def start(self):
        # What may connect before root has a password: nobody. The server reads this file before it listens.
        init = os.path.join(self.folder, "init.sql")
        write_private(init, self._init_sql())
        self.ids.give(init, self.uid, 0o600)
        self.process = Process(self.name, [
            *self.ids.prefix(self.uid), *self._command(), f"--datadir={self.data}", f"--tmpdir={self.tmp}",
            f"--socket={self.socket}", f"--port={self.port}", "--bind-address=127.0.0.1", "--skip-name-resolve",
            f"--pid-file={self.folder}/{self.kind}.pid", f"--init-file={init}", "--general-log=1",
            f"--general-log-file={self.general_log}", "--innodb-buffer-pool-size=32M",
            "--max-connections=300", "--connect-timeout=60", "--character-set-server=utf8mb4", *self.options],
            self.log, {"PATH": self.path})
        self.process.wait_for(f"{self.title} to answer", self._answers, 90)
        os.unlink(init)

    def _run_installer(self, *command):
        run = subprocess.run([*self.ids.prefix(self.uid), *command], capture_output=True, text=True, check=False, cwd="/",
                             env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})
        if run.returncode:
            raise Failed(f"{command[0]}: {run.stdout[-1000:]}{run.stderr[-1000:]}")

    def _answers(self):
        with contextlib.suppress(Failed):
            return os.path.exists(self.socket) and self.sql("SELECT 1")
        return False

    def sql(self, text):
        """Runs statements as root. Return: the rows, each a list of texts."""
        return self._admin.run(text)

    def users(self, role="%"):
        """Return: the names of the database users that Vault made for that role and that are still there."""
        return {row[0] for row in self.sql(f"SELECT User FROM mysql.user WHERE User LIKE 'v-approle-{role}-%'")}

    def kill_user(self, user):
        """Ends all sessions of a user. MySQL has no KILL USER, and a session may end by itself in the meantime."""
        for (session,) in self.sql(f"SELECT ID FROM information_schema.PROCESSLIST WHERE USER = '{user}'"):
            try:
                self.sql(f"KILL {session}")
            except Failed as e:
                if "Unknown thread id" not in str(e):
                    raise

    @property
    def connection(self):
        """The address that Vault connects to."""
        return f"unix({self.socket})"

    def stop(self, number=signal.SIGTERM):
        self._admin.close()
        if self.process:
            self.process.stop(number, seconds=30)
            self.process = None


class MariaDb(Database):
    """Debian's MariaDB."""

    kind, title, client_program = "mariadb", "MariaDB", "mariadb"

    def _install(self):
        self.scratch.initialise(self.kind, self.data, lambda: self._run_installer(
            "mariadb-install-db", "--no-defaults", f"--datadir={self.data}", f"--tmpdir={self.tmp}",
            "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve", "--innodb-log-file-size=8M"))

    def _command(self):
        return ["/usr/sbin/mariadbd", "--no-defaults", "--innodb-log-file-size=8M", "--performance-schema=OFF"]

    def _init_sql(self):
        return (f"ALTER USER root@localhost IDENTIFIED BY '{self._password}';\n"
                "DELETE FROM mysql.global_priv WHERE User = '' OR (User = 'root' AND Host <> 'localhost');\n"
                "FLUSH PRIVILEGES;\n")


class MySql(Database):
    """Oracle MySQL. It offers TLS with the certificates that it generates in its data directory, as it does by default."""

    kind, title = "mysql", "MySQL"

    @property
    def client_program(self):
        own = mysqld_program().parents[1] / "bin" / "mysql"
        return str(own) if own.exists() else shutil.which("mysql") or "mariadb"

    def _command(self):
        program = mysqld_program()
        prefix = self.scratch.installation(program.parents[1], self.uid)
        # --log-raw keeps passwords in the general log, as MariaDB does: the tests look for them in the daemons' output.
        return [os.path.join(prefix, program.parent.name, program.name), "--no-defaults", f"--basedir={prefix}", "--mysqlx=OFF",
                "--innodb-redo-log-capacity=8M", "--innodb-use-native-aio=OFF", "--secure-file-priv=NULL", "--log-raw"]

    def _install(self):
        def install():
            self._run_installer(*self._command(), "--initialize-insecure", f"--datadir={self.data}", f"--tmpdir={self.tmp}",
                                "--innodb-buffer-pool-size=32M")
            os.unlink(os.path.join(self.data, "auto.cnf"))  # holds the server's UUID
        self.scratch.initialise(self.kind, self.data, install)

    def _init_sql(self):
        # Not logged, so that the members of a replication group start with the same history.
        return f"SET sql_log_bin = 0;\nALTER USER root@localhost IDENTIFIED BY '{self._password}';\n"


def new_database(scratch, name=None):
    """Return: a server of the kind that DB selects, not yet started."""
    return (MySql if is_mysql() else MariaDb)(scratch, name)
