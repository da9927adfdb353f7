"""Configures, starts, queries and stops an agent and notesd, for the demo, the tests and the benchmarks."""

import dataclasses
import functools
import http.client
import itertools
import json
import os
import signal
import socket
import ssl
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

# servers.py makes provision importable: it stands first.
from servers import DEADLINE_SECONDS, TOP, Failed, Process, Scratch, free_port, wait_until, write_private
import provision


def bin_dir():
    return os.environ.get("BIN_DIR") or os.path.join(TOP, "build")


def schema():
    with open(os.path.join(TOP, "app", "schema.sql"), encoding="utf-8") as f:
        return f.read()


def policy_of(config_file):
    """Return: the least policy at Vault for an agent's configuration, as the agent itself tells it."""
    run = subprocess.run([os.path.join(bin_dir(), "leasekeeperd"), "policy", "-config", config_file], capture_output=True,
                         text=True, check=False, env=base_env(), timeout=60)
    if run.returncode:
        raise Failed(f"leasekeeperd policy: {run.stderr.strip()}")
    return run.stdout


def policy_text(names):
    """Return: the policy for an agent that uses all that is provisioned, whatever a test's own agent is going to be."""
    secrets = [f'secret "s{i}" {{\n  path = "{path}"\n  allow {{ user = "0" }}\n}}\n'
               for i, path in enumerate((names.creds_path, names.kv1_path, names.kv2_path))]
    certificates = [f'certificate "c{i}" {{\n  path = "{path}"\n  common_name = "localhost"\n  allow {{ user = "0" }}\n}}\n'
                    for i, path in enumerate((names.sign_path, names.issue_path))]
    with tempfile.NamedTemporaryFile("w", suffix=".hcl", encoding="utf-8") as f:
        f.write(f"""auto_auth {{
  method "approle" {{
    config {{
      role_id_file_path   = "/run/role-id"
      secret_id_file_path = "/run/secret-id"
    }}
  }}
}}
listener "unix" {{
  address = "/run/agent.sock"
}}
state_dir = "/run/state"
{"".join(secrets + certificates)}""")
        f.flush()
        return policy_of(f.name)


class UnixConnection(http.client.HTTPConnection):
    """http.client over a UNIX socket."""

    def __init__(self, path, timeout=30):
        super().__init__("localhost", timeout=timeout)
        self._path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)


@dataclasses.dataclass
class Answer:
    """One HTTP answer, read to its end."""

    status: int
    headers: dict
    text: str

    def json(self):
        return json.loads(self.text)


def ask(connection, method, path, body=None, headers=None):
    """One request on a connection of its own."""
    headers = dict(headers or {})
    data = body
    if isinstance(body, dict):
        data = json.dumps(body)
        headers.setdefault("Content-Type", "application/json")
    try:
        connection.request(method, path, data, headers)
        answer = connection.getresponse()
        text = answer.read().decode()
        return Answer(answer.status, {k.lower(): v for k, v in answer.getheaders()}, text)
    finally:
        connection.close()


@dataclasses.dataclass
class AgentConfig:
    """The configuration of the agent that serves notesd, and what the demo and the tests vary in it."""

    names: provision.Names
    grace: str = "30s"
    certificate_ttl: str = "24h"
    refresh: str = "5m"
    dbinfo_path: str = ""  # empty: KV version 1
    certificate_path: str = ""  # empty: sign
    wrapped: bool = True
    mint_burst: int = 3
    secrets: str = ""  # more blocks
    db_extra: str = ""  # more lines in secret "db"
    tls_extra: str = ""
    top_extra: str = ""
    method: str = ""  # another method's block in place of approle's
    log_level: str = "info"

    def text(self, agent: "Agent") -> str:
        names = self.names
        return f"""
listener "unix" {{
  address = "{agent.socket}"
  socket_mode = "0660"
  socket_group = "{agent.ids.app_group}"
}}
listener "tcp" {{
  address = "127.0.0.1:{agent.metrics_port}"
  role = "metrics_only"
  allowed_hosts = ["localhost"]
}}
secret "db" {{
  path = "{names.creds_path}"
  grace = "{self.grace}"
  mint_burst = {self.mint_burst}
  allow {{ user = "{agent.ids.app}" }}
  {self.db_extra}
}}
secret "dbinfo" {{
  path = "{self.dbinfo_path or names.kv1_path}"
  refresh = "{self.refresh}"
  allow {{ user = "{agent.ids.app}" }}
}}
certificate "tls" {{
  path = "{self.certificate_path or names.sign_path}"
  common_name = "notes.localhost"
  alt_names = ["localhost"]
  ip_sans = ["127.0.0.1", "::1"]
  ttl = "{self.certificate_ttl}"
  grace = "{self.grace}"
  allow {{ user = "{agent.ids.app}" }}
  {self.tls_extra}
}}
{self.secrets}
{self.top_extra}
"""


@dataclasses.dataclass
class Login:
    """The content of auto_auth, and a function that returns the credential files by name."""

    block: str
    files: Callable[[], dict[str, str]] = dict


def approle(role_id: Callable[[], str], secret_id: Callable[[], str], wrapping_path: str = "", keys: str = "") -> Login:
    wrapping = f'secret_id_response_wrapping_path = "{wrapping_path}"' if wrapping_path else ""
    return Login(f"""method "approle" {{
    {keys}
    config {{
      role_id_file_path = "@/role-id"
      secret_id_file_path = "@/secret-id"
      {wrapping}
      remove_secret_id_file_after_reading = {"true" if wrapping else "false"}
    }}
  }}""", lambda: {"role-id": role_id(), "secret-id": secret_id()})


def token_file(token: str) -> Login:
    return Login('method "token_file" { config { token_file_path = "@/token" } }', lambda: {"token": token})


class Agent:
    """An agent with a directory of its own. In a configuration, "@/" stands for that directory and "@UID" for the calling user.

    program  The default is leasekeeperd. bao_program() is the reference, which is vault or bao.
    mode     "agent" or "proxy". Without one, leasekeeperd runs in its native mode.
    login    The default is AppRole with role_id and secret_id.
    user     The agent runs as this uid, with `groups`. Its socket and outputs get directories that other users can enter.
    config   An object like AgentConfig, from which each start() writes the configuration. Without one, call configure().
    """

    unchecked: list["Agent"] = []  # The tests' oracle takes every agent from here.
    _numbers = itertools.count(1)

    def __init__(self, scratch: Scratch, address: str, ca_file: str = "", role_id: str = "role", secret_id: str = "secret", *,
                 program: str = "", mode: str = "", login: Login | None = None, user: int | None = None,
                 groups: Sequence[int] = (), config: Any = None, name: str = "") -> None:
        self.scratch, self.ids, self.name = scratch, scratch.ids, name or f"agent{next(self._numbers)}"
        self.address, self.ca_file, self.config = address, ca_file, config
        self.login = login or approle(lambda: role_id, lambda: secret_id)
        self.program, self.link = program or os.path.join(bin_dir(), "leasekeeperd"), ""
        self.words = [mode] if mode else []
        self.uid = os.geteuid() if user is None else user
        self.conf = self.run_dir = self.out = scratch.folder(self.name, self.uid, 0o700)
        self.dir = Path(self.conf)
        self.config_file, self.log_file = self.dir / "agent.hcl", os.path.join(self.conf, "log")
        # The command line begins with `before`, which still runs as the caller, and then `prefix`.
        self.before: list[str] = []
        self.prefix = ["setpriv", "--pdeathsig", "KILL"]
        if user is not None:
            # The application's group can reach the socket, but can neither list the directory nor enter the state.
            self.run_dir = scratch.folder(f"{self.name}-run", user, 0o710, gid=self.ids.app_group)
            self.out = scratch.folder(f"{self.name}-out", user, 0o711)
            self.log_file = os.path.join(scratch.root, f"{self.name}.log")
            self.prefix, self.program = self.ids.prefix(user, groups), scratch.program(self.program, user)
        self.socket, self.state = os.path.join(self.run_dir, "agent.sock"), Path(self.run_dir, "state")
        self.env: dict[str, str] = {}
        self.vault_lines: list[str] = []
        self.blocks: list[str] = []
        self.credentials: set[str] = set()  # every secret that write_credentials() has written
        self.process: Any = None  # A test that sets this to None takes over the check of the process's exit.
        self.earlier_processes: list[Process] = []
        self.is_stopped, self._has_state_dir, self._log_start = True, True, 0
        write_private(self.log_file, "")
        if not config:
            self.write_credentials()
        self.unchecked.append(self)

    @classmethod
    def as_vault(cls, *arguments: Any, mode: str = "agent", **keywords: Any) -> Self:
        """Return an agent that is run through a link named vault, as in the image."""
        agent = cls(*arguments, mode=mode, **keywords)
        agent.link = str(agent.dir / "vault")
        os.symlink(agent.program, agent.link)
        return agent

    @property
    def is_reference(self) -> bool:
        return any(name in os.path.basename(self.program) for name in ("vault", "bao"))

    @functools.cached_property
    def metrics_port(self) -> int:
        return free_port()

    # Configuration

    def _own(self, path: str | Path, text: str) -> None:
        write_private(f"{path}.new", text)
        self.ids.give(f"{path}.new", self.uid, 0o600)
        os.rename(f"{path}.new", path)

    def write_credentials(self) -> None:
        for name, text in self.login.files().items():
            self._own(self.dir / name, text)
            if name != "role-id":
                self.credentials.add(text)

    def write_ca(self, source: str) -> None:
        self.ca_file = os.path.join(self.conf, "vault-ca.pem")
        self._own(self.ca_file, Path(source).read_text())

    @property
    def vault_keys(self) -> str:
        lines = [f'address = "{self.address}"', self.ca_file and f'ca_cert = "{self.ca_file}"', *self.vault_lines]
        return "".join(f"  {line}\n" for line in lines if line)

    def config_text(self) -> str:
        text = f"vault {{\n{self.vault_keys}}}\nauto_auth {{\n  {self.config and self.config.method or self.login.block}\n}}\n"
        if self._has_state_dir and not self.is_reference:
            text += f'state_dir = "{self.state}"\n'
        text += (self.config.text(self) if self.config else "") + "".join(self.blocks) + "\n"
        return text.replace("@/", f"{self.dir}/").replace("@UID", str(os.geteuid()))

    def write_config(self) -> None:
        self._own(self.config_file, self.config_text())

    def configure(self, text: str, state_dir: bool = True) -> Self:
        """Write the configuration, with `text` after the blocks vault and auto_auth."""
        self.blocks, self._has_state_dir = [text], state_dir
        self.write_config()
        return self

    def edit(self, old: str, new: str) -> Self:
        text = self.config_file.read_text()
        if old not in text:
            raise ValueError(f"{old!r} is not in the configuration")
        self.config_file.write_text(text.replace(old, new.replace("@/", f"{self.dir}/")))
        return self

    def configure_as_injector(self, home: os.PathLike[str], **more: Any) -> Self:
        """Write JSON of the injector's shape: always a sink, and role and token_path whatever the method is."""
        method = {"role_id_file_path": f"{self.dir}/role-id", "secret_id_file_path": f"{self.dir}/secret-id",
                  "remove_secret_id_file_after_reading": False, "role": "app", "token_path": "/none/token"}
        self.config_file.write_text(json.dumps({
            "auto_auth": {"method": {"type": "approle", "mount_path": "auth/approle", "config": method},
                          "sink": [{"type": "file", "config": {"path": f"{home}/.vault-token"}}]},
            "exit_after_auth": False, "pid_file": f"{home}/.pid", "vault": {"address": self.address},
            "template": [{"destination": f"{self.dir}/out", "contents": '{{ (secret "database/creds/db").Data.username }}'}],
            "template_config": {"exit_on_retry_failure": True}, **more}))
        return self

    # The process

    def _environment(self, env: dict[str, str] | None) -> dict[str, str]:
        reference = {"HOME": self.conf, "CHECKPOINT_DISABLE": "1"} if self.is_reference else {}
        return {**base_env(), **reference, **self.env, **(env or {})}

    def launch(self, *flags: str, env: dict[str, str] | None = None) -> Self:
        """Start the process with the files as they are, and do not wait for it."""
        level = ["-log-level", self.config.log_level] if self.config else []
        command = [*self.before, *self.prefix, self.link or self.program, *self.words, "-config", self.config_file, *level, *flags]
        if self.process:
            self.earlier_processes.append(self.process)
        self.is_stopped, self._log_start = False, os.path.getsize(self.log_file)
        self.process = Process(os.path.basename(self.program), command, self.log_file, self._environment(env))
        return self

    def start(self, env: dict[str, str] | None = None, *, ready: bool = True) -> Self:
        if self.config:
            self.write_config()
            self.write_credentials()
        self.launch(env=env)
        if ready:
            self.wait_ready()
        return self

    def run(self, *flags: str, env: dict[str, str] | None = None) -> int:
        """Run the agent until it exits by itself, and return its exit code."""
        return self.launch(*flags, env=env).wait()

    def wait(self) -> int:
        wait_until("the agent to exit", lambda: not self.process.running(), 40)
        return self.process.popen.returncode

    def stop(self, number: int = signal.SIGTERM) -> int | None:
        """Return the exit code, or None if the agent was never started."""
        self.is_stopped = True
        return self.process.stop(number) if self.process else None

    def command(self, *words: str, env: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        """Run another command of the program to its end, as the caller. Both of its output streams are in stdout."""
        return subprocess.run([self.link or self.program, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False, timeout=40, cwd=self.dir, env={"HOME": self.conf, **self._environment(env)})

    def check(self, *flags: str, env: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        return self.command(*self.words, f"-config={self.config_file}", "-check", *flags, env=env)

    # Its log, files and API

    def log(self) -> str:
        """Return the output since the last start. log_file has that of every run."""
        return Path(self.log_file).read_bytes()[self._log_start:].decode(errors="replace")

    def wait_log(self, text: str) -> None:
        self.process.wait_for(f"{text!r} in the log", lambda: text in self.log())

    def read(self, name: str) -> str:
        """Return the content of a file in the agent's directory, or "" if it does not exist."""
        try:
            return (self.dir / name).read_text(errors="replace")
        except (FileNotFoundError, NotADirectoryError):
            return ""

    def wait_file(self, name: str, lines: int = 1) -> list[str]:
        self.process.wait_for(f"{lines} lines in {name}", lambda: len(self.read(name).splitlines()) >= lines)
        return self.read(name).splitlines()

    def ask(self, method, path, body=None, headers=None, timeout=40):
        """Send a request to the socket, as the caller. A relative path is below /agent/v1/."""
        target = path if path == "*" or "://" in path else os.path.join("/agent/v1", path)
        return ask(UnixConnection(self.socket, timeout), method, target, body, headers)

    def health(self):
        try:
            return self.ask("GET", "/agent/v1/health").status
        except (OSError, http.client.HTTPException):
            return 0

    def _awaits_outputs(self) -> bool:
        """Up to 1.0.1, health does not wait for files. A degraded agent may never write them, and a quiet log never says so."""
        log = self.log()
        if " starts\n" not in log or "ready: " in log:
            return False
        try:
            return self.ask("GET", "health").json()["status"] != "degraded"
        except (OSError, http.client.HTTPException):
            return True

    def is_ready(self):
        """Only a generated configuration is known to have a socket. The reference reports no readiness beyond its login."""
        if self.config:
            return self.health() == 200 and not self._awaits_outputs()
        return ("authentication successful" if self.is_reference else "ready: ") in self.log()

    def wait_ready(self, seconds=DEADLINE_SECONDS):
        self.process.wait_for("the agent to be ready", self.is_ready, seconds)
        if self.process.running():
            self.process.when_ready = self.process.when_ready or self.process.usage()

    def metrics(self):
        return ask(http.client.HTTPConnection("127.0.0.1", self.metrics_port, timeout=30), "GET", "/metrics").text

    def status(self):
        return self.ask("GET", "/agent/v1/status").json()

    def versions(self):
        """Return: {name: version} of what status tells."""
        return {s["name"]: s["version"] for s in self.status()["secrets"]}


def notes_agent(scratch: Scratch, bao: Any, names: provision.Names, name: str = "agent", **settings: Any) -> Agent:
    """Return the agent that serves notesd. `settings` are those of AgentConfig."""
    config = AgentConfig(names, **settings)
    secret_id = provision.wrapped_secret_id if config.wrapped else provision.secret_id
    login = approle(lambda: provision.role_id(bao.vault(), names), lambda: secret_id(bao.vault(), names),
                    names.secret_id_path if config.wrapped else "", 'mount_path = "auth/approle"')
    # The agent is in the application's group, so that it can give the socket to that group.
    return Agent(scratch, bao.address, bao.ca_file, login=login, user=scratch.ids.agent, groups=[scratch.ids.app_group],
                 config=config, name=name)


def base_env():
    """No secret and nothing of our own environment goes to the daemons, but what sanitizers and make coverage need."""
    env = {"PATH": "/usr/bin:/bin", "LANG": "C.UTF-8"}
    for name in ("ASAN_OPTIONS", "UBSAN_OPTIONS", "LSAN_OPTIONS", "TSAN_OPTIONS", "LD_BIND_NOW", "LLVM_PROFILE_FILE"):
        if name in os.environ:
            env[name] = os.environ[name]
    return env


class App:
    """notesd on ports of its own, reading from one agent."""

    def __init__(self, scratch, agent, root_ca, port=None, tls_port=None, hosts=("127.0.0.1",), name="notesd"):
        self.scratch, self.ids, self.agent = scratch, scratch.ids, agent
        self.uid = self.ids.app
        self.hosts = hosts
        self.allowed_hosts = ["localhost"]
        self.port, self.tls_port = port or free_port(), tls_port or free_port()
        self.log = os.path.join(scratch.root, f"{name}.log")
        self.log_level = "info"
        self.before = []  # as the agent's
        self.process = None
        self.tls = ssl.create_default_context(cadata=root_ca)
        write_private(self.log, "")

    def listen_words(self):
        words = []
        for host in self.hosts:
            words += ["--listen", f"http://{host}:{self.port}", "--listen", f"https://{host}:{self.tls_port}"]
        for name in self.allowed_hosts:
            words += ["--allowed-host", name]
        return words

    def start(self, ready=True, words=(), env=None, program=None):
        program = self.scratch.program(program or os.path.join(bin_dir(), "notesd"), self.uid)
        command = [*self.before, *self.ids.prefix(self.uid), program, *self.listen_words(), "--agent", self.agent.socket,
                   "--db-secret", "db", "--db-info-secret", "dbinfo", "--tls-secret", "tls",
                   "--log-level", self.log_level, *words]
        self.process = Process("notesd", command, self.log, {**base_env(), **(env or {})})
        if ready:
            self.wait_ready()
        return self

    def connection(self, tls=False, timeout=30):
        if tls:
            return http.client.HTTPSConnection("127.0.0.1", self.tls_port, timeout=timeout, context=self.tls)
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)

    def ask(self, method, path, body=None, headers=None, tls=False):
        """Waits longer than notesd's own deadline of a request: its 503 after --db-wait is an answer too."""
        return ask(self.connection(tls, timeout=35), method, path, body, headers)

    def is_ready(self):
        try:
            return self.ask("GET", "/readyz").status == 200 and self.ask("GET", "/readyz", tls=True).status == 200
        except (OSError, http.client.HTTPException):
            return False

    def wait_ready(self, seconds=DEADLINE_SECONDS):
        self.process.wait_for("notesd to be ready", self.is_ready, seconds)
        self.process.when_ready = self.process.when_ready or self.process.usage()

    def metrics(self):
        return ask(self.connection(timeout=30), "GET", "/metrics").text

    def add(self, text, tls=False):
        """Return: the note. Raises Failed unless it was made."""
        answer = self.ask("POST", "/api/v1/notes", {"text": text}, tls=tls)
        if answer.status != 201:
            raise Failed(f"POST /api/v1/notes: {answer.status} {answer.text}")
        return answer.json()

    def notes(self, tls=False, query=""):
        answer = self.ask("GET", "/api/v1/notes" + query, tls=tls)
        if answer.status != 200:
            raise Failed(f"GET /api/v1/notes: {answer.status} {answer.text}")
        return answer.json()["notes"]

    def stop(self, number=signal.SIGTERM):
        process, self.process = self.process, None
        return process.stop(number) if process else None
