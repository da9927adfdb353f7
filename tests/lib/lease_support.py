"""What the tests of the lease engine share: counting in the audit log and further daemons."""

import contextlib
import datetime
import json
import os
import re
import subprocess
import threading

from daemons import App, base_env, bin_dir
from load import Load
from servers import DEADLINE_SECONDS, wait_until

CALM = {"default_ttl": "1h", "max_ttl": "24h", "quota": False}
# A lease or token is renewed by 70 % of its TTL, so this one survives a stall of almost 5 s at the worst moment.
SHORT = {"default_ttl": "16s", "max_ttl": "1h", "quota": False}
# A deadline that tells an immediate login from the retry 60 s after a refusal. tests/sim checks the exact times (rule 8).
BEFORE_LOGIN_RETRY = 40
NAMES = ("db", "dbinfo", "tls")


# Counting

class Made:
    """What one stand's agents asked of OpenBao since this was made, by the audit log."""

    def __init__(self, stand):
        self._log = stand.bao.audit_log
        self._names = stand.names
        self._mark = f'"{stand.names.prefix}'.encode()
        self._offset = self._whole_lines()
        self._entries = []
        self._lock = threading.Lock()

    def _whole_lines(self):
        """Return: the size of the log less a line that is just being written."""
        with open(self._log, "rb") as f:
            size = f.seek(0, os.SEEK_END)
            start = max(0, size - (1 << 20))
            f.seek(start)
            return start + f.read(size - start).rfind(b"\n") + 1

    def entries(self):
        """Return: the entries that name something of this stand, oldest first."""
        with self._lock:
            with open(self._log, "rb") as f:
                f.seek(self._offset)
                for line in f:
                    if not line.endswith(b"\n"):
                        break
                    self._offset += len(line)
                    if self._mark in line:
                        with contextlib.suppress(ValueError):  # cut by a full disk
                            self._entries.append(json.loads(line))
            return list(self._entries)

    def logins(self):
        return sum(1 for e in self.entries() if e["type"] == "response" and e["request"]["path"] == "auth/approle/login"
                   and self._names.policy in ((e.get("response") or {}).get("auth") or {}).get("policies", ()))

    def leases(self):
        return sum(1 for e in self.entries() if e["type"] == "response"
                   and e["request"]["path"].startswith(self._names.database_mount + "/creds/")
                   and (e.get("response") or {}).get("secret"))

    def asked(self, path=""):
        """Return: the agent's own requests below a path, as (operation, path)."""
        requests = [e["request"] for e in self.requests()]
        return [(r["operation"], r["path"]) for r in requests if r["path"].startswith(path)]

    def requests(self):
        """Return: the entries of the agent's own requests."""
        return [e for e in self.entries() if e["type"] == "request"
                and self._names.policy in e.get("auth", {}).get("policies", ())]


def audit_time(entry):
    whole, fraction = re.fullmatch(r"(.*?)(\.\d+)?Z", entry["time"]).groups()
    return datetime.datetime.fromisoformat(whole + "+00:00").timestamp() + float(fraction or 0)


# Daemons

def daemon_command(agent, program, uid=None):
    """Return: the words that run one of our programs under a user id, by default the agent's."""
    uid = agent.uid if uid is None else uid
    return [*agent.ids.prefix(uid, groups=[agent.ids.app_group]),
            agent.scratch.program(os.path.join(bin_dir(), program), uid)]


def run_leasekeeperd(agent, *words, seconds=DEADLINE_SECONDS):
    """A second leasekeeperd on the agent's own configuration. Return: (exit code, what it said)."""
    run = subprocess.run([*daemon_command(agent, "leasekeeperd"), "-config", agent.config_file, *words],
                         capture_output=True, text=True, check=False, cwd="/", env=base_env(), timeout=seconds)
    return run.returncode, run.stdout + run.stderr


def reload(agent):
    """Writes the agent's configuration as it is set now and has it read. Return: the answer."""
    agent.write_config()
    return agent.ask("POST", "/agent/v1/reload")


@contextlib.contextmanager
def second_app(stand):
    """One more notesd of the same user on the same agent."""
    app = App(stand.scratch, stand.agent, stand.pair.root_ca, name=f"{stand.tag}-second")
    app.start()
    try:
        yield app
    finally:
        app.stop()


def block(stand, name, path, *lines, user=None):
    """Return: one more secret block of a configuration, for the app's user."""
    body = "\n  ".join([f'path = "{path}"', *lines, f'allow {{ user = "{user or stand.ids.app}" }}'])
    return f'secret "{name}" {{\n  {body}\n}}\n'


def relaunch(agent, seconds=DEADLINE_SECONDS):
    agent.launch()
    agent.wait_ready(seconds)


def versions(stand):
    return stand.agent.versions()


def version_of(stand, name="db"):
    return stand.agent.versions()[name]


def wait_for_other_version(stand, before, name="db", seconds=DEADLINE_SECONDS):
    """Return: the version of a secret once it is there and another one than before."""
    def other():
        version = version_of(stand, name)
        return version if version != before else None
    return wait_until(f"another version of {name} than {before}", other, seconds, step=0.05)


def status_of(agent, name):
    return next(s for s in agent.status()["secrets"] if s["name"] == name)


def most_connections(agent):
    """
    Return how many connections to Vault the agent may have had at once. It sends 8 requests at a time, but up to 32 that have taken
    over 2 s no longer count (agent/client/vault_queue.h). The rest is for the probe and for connections that are closing.
    """
    buckets = dict(re.findall(r'^leasekeeper_vault_request_duration_seconds_bucket{le="(\S+)"} (\d+)$', agent.metrics(), re.M))
    return 12 + min(32, int(buckets["+Inf"]) - int(buckets["1"]))


def wait_for_log(agent, text, seconds=DEADLINE_SECONDS):
    wait_until(f"'{text}' in the agent's log", lambda: text in agent.process.log_text(), seconds, step=0.1)


def put_file(agent, name, text):
    """A file in the agent's configuration folder, replaced as a whole."""
    path = os.path.join(agent.conf, name)
    agent._own(path + ".new", text)
    os.rename(path + ".new", path)


def set_role(stand, **settings):
    """Changes the AppRole role: what is not named stays."""
    stand.vault.write(f"auth/approle/role/{stand.names.role}", settings)


def accessor(stand):
    return stand.agent.status()["token"]["accessor"]


def token_lives(stand, token_accessor):
    return stand.vault.raw("POST", "auth/token/lookup-accessor", {"accessor": token_accessor})[0] == 200


def user_of(stand):
    return stand.secret("db")["data"]["username"]


def wait_for_only_user(stand, user, seconds=DEADLINE_SECONDS):
    wait_until(f"{user} to be the only one", lambda: stand.users() == {user}, seconds, step=0.1)


@contextlib.contextmanager
def under_load(stand, name, app=None, each=1, pause=0.1):
    """Writes and reads all the while, and until it is worth something; nothing may fail."""
    with Load(app or stand.app, each=each, pause=pause, name=name) as load:
        yield load
        wait_until("enough requests", lambda: load.requests > 120, 60)
    load.check(stand)


def unix_time(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def make_database(stand, namespace):
    """A database engine in a namespace, with short leases. Return: its role's path there, the beginning of its users' names."""
    admin = f"{stand.tag}-admin"
    stand.mariadb.sql(f"CREATE USER `{admin}`@localhost IDENTIFIED BY 'admin'; "
                      f"GRANT ALL ON *.* TO `{admin}`@localhost WITH GRANT OPTION")
    stand.vault.write(f"{namespace}/sys/mounts/db", {"type": "database"})
    stand.vault.write(f"{namespace}/db/config/x", {
        "plugin_name": "mysql-database-plugin", "allowed_roles": "*", "username": admin, "password": "admin",
        "connection_url": "{{username}}:{{password}}@" + stand.mariadb.connection + "/"})
    stand.vault.write(f"{namespace}/db/roles/{stand.tag}in", {
        "db_name": "x", "default_ttl": "16s", "max_ttl": "1h",
        "creation_statements": ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'"]})
    return f"db/creds/{stand.tag}in", f"{stand.tag}in"
