"""The fixture of a scenario: one agent, its directory and login role, and a relay that records and disturbs its requests to Vault."""

import base64
import contextlib
import dataclasses
import fcntl
import http.server
import json
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[3]

import oracle
from daemons import Agent, Login
from ports import free_port
from programs import Failed
from servers import OpenBao, Scratch, new_database, openssl, wait_until

DEADLINE_SECONDS = 60
ALLOW_ALL = 'path "*" { capabilities = ["create", "read", "update", "list"] }\n'
APPROLE_FILES = {"role_id_file_path": "@/role-id", "secret_id_file_path": "@/secret-id"}
# A shell command that blocks until the scenario ends, so that no program outlives it.
BLOCK = "flock -s @/running true"

Response = tuple[int, str]
interrupted = threading.Event()


class Missed(Exception):
    """An awaited outcome did not occur, so the remaining events make no sense."""


class Skipped(Exception):
    """The scenario needs a privilege that this process lacks."""


class Servers:
    """The Vault server and mounts that all scenarios share. The database starts when a scenario first needs it."""

    def __init__(self, can_mount: bool) -> None:
        self.can_mount = can_mount
        self.scratch = Scratch("leasekeeper-scenarios")
        self._server = OpenBao(self.scratch)
        self._database: Any = None
        self._database_lock, self._key_lock = threading.Lock(), threading.Lock()

    def start(self) -> None:
        self._server.start()
        self.vault = self._server.vault()
        self.vault.write("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
        self.vault.write("sys/auth/approle", {"type": "approle"})
        self.vault.write("sys/mounts/pki", {"type": "pki"})
        self.vault.write("pki/root/generate/internal", {"common_name": "Scenario CA", "key_type": "ec", "ttl": "240h"})
        wait_until("the KV engine to accept writes", lambda: self.vault.raw("POST", "kv/data/ready", {"data": {}})[0] == 200)

    def database(self) -> Any:
        with self._database_lock:
            if not self._database:
                self._database = new_database(self.scratch)
                self._database.start()
                self._database.sql("CREATE USER vault@localhost IDENTIFIED BY 'vault';"
                                   "GRANT ALL ON *.* TO vault@localhost WITH GRANT OPTION")
                self.vault.write("sys/mounts/database", {"type": "database"})
                self.vault.write("database/config/db", {"plugin_name": "mysql-database-plugin", "allowed_roles": "*",
                                                        "connection_url": f"vault:vault@{self._database.connection}/"})
        return self._database

    def jwt_key(self) -> Path:
        key = Path(self.scratch.root, "jwt.key")
        with self._key_lock:
            if not key.exists():
                openssl("genrsa", "-out", key, "2048")
                openssl("pkey", "-in", key, "-pubout", "-out", key.with_suffix(".pub"))
        return key

    def stop(self) -> None:
        """If the server has exited by itself, every later scenario has failed, and only its log shows why."""
        process = self._server.process
        try:
            if process and not process.running():
                raise Failed(f"{process.name} exited with {process.popen.returncode}:\n{process.log_text()}")
        finally:
            self._server.stop()
            if self._database:
                self._database.stop()
            self.scratch.remove()


@dataclasses.dataclass
class Exchange:
    time: float
    method: str
    path: str
    status: int  # 0 if the connection was closed without a response
    body: str


class RelayHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    server: "Relay"

    def do_GET(self) -> None:
        began, path = time.monotonic(), self.path.removeprefix("/v1/")
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        headers = {name.title(): value for name, value in self.headers.items() if name.lower().startswith("x-vault-")}
        status, text = self.server.intercept(path, headers) or self.server.vault.raw(self.command, path, body, headers)
        self.server.exchanges.append(Exchange(began, self.command, path.partition("?")[0], status, text))
        if not status:
            self.close_connection = True
            return
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text.encode())))
        if status == 503 and self.server.retry_after:
            self.send_header("Retry-After", self.server.retry_after)
        self.end_headers()
        self.wfile.write(text.encode())

    do_PUT = do_POST = do_LIST = do_GET

    def log_message(self, *_: Any) -> None:
        pass


class Relay(http.server.ThreadingHTTPServer):
    """One agent's address of Vault. `intercept` can respond in Vault's place, so an outage does not affect other scenarios."""

    request_queue_size = 64
    retry_after = ""  # sent with each 503

    def __init__(self, vault: Any) -> None:
        super().__init__(("127.0.0.1", free_port()), RelayHandler)
        self.vault = vault.with_token(None)
        self.exchanges: list[Exchange] = []
        self.intercept: Callable[[str, dict[str, str]], Response | None] = lambda *_: None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *args: Any) -> None:
        if not isinstance(sys.exception(), OSError):  # an agent that is stopped drops its connections
            super().handle_error(*args)

    def fail(self, status: int, error: str = "", suffix: str = "") -> None:
        """Refuse the requests whose path ends in `suffix`."""
        self.intercept = lambda path, _: (status, json.dumps({"errors": [error]})) if path.endswith(suffix) else None

    def recover(self) -> None:
        self.intercept = lambda *_: None

    def matching(self, suffix: str, status: int = 200) -> list[Exchange]:
        """The lookup of a path's mount does not count as a request for that path."""
        return [e for e in self.exchanges
                if e.status == status and e.path.endswith(suffix) and not (suffix and "/ui/mounts/" in e.path)]


@dataclasses.dataclass
class Observation:
    value: Any
    expected: Any  # of Leasekeeper; the upper limit if is_count
    is_count: bool = False

    def is_expected(self) -> bool:
        return bool(self.value <= self.expected if self.is_count else self.value == self.expected)


def hcl(**keys: Any) -> str:
    return "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())


def block(name: str, inner: str = "", /, **keys: Any) -> str:
    return f"{name} {{\n{inner}{hcl(**keys)}}}\n"


def template(contents: str, destination: str = "@/app/out", inner: str = "", **keys: Any) -> str:
    return block("template", inner, contents=contents, destination=destination, **keys)


class Fixture:
    """In configurations, @/ stands for the scenario's directory, and file names are relative to it."""

    def __init__(self, servers: Servers, name: str, program: str) -> None:
        self.servers, self.vault, self.name = servers, servers.vault, name
        self.relay = Relay(self.vault)
        self.agent = agent = Agent(servers.scratch, f"http://127.0.0.1:{self.relay.server_port}", login=Login(""), name=name,
                                   program=program, mode="agent")
        self.dir, agent.state = agent.dir, agent.dir / "run"
        agent.env = {"HOME": str(self.dir), "RUNTIME_DIRECTORY": str(agent.state), "GOMAXPROCS": "1", "GOGC": "400"}
        self.dir.chmod(0o755)
        agent.state.mkdir(0o700)
        (self.dir / "app").mkdir()
        self.observed: dict[str, Observation] = {}
        self.cleanup = contextlib.ExitStack()
        self.cleanup.callback(self.relay.server_close)
        self.cleanup.callback(self.relay.shutdown)
        fcntl.flock(self.cleanup.enter_context((self.dir / "running").open("w")), fcntl.LOCK_EX)
        self.role = f"auth/approle/role/{name}"
        self._method = ""

    def close(self) -> None:
        with self.cleanup:
            oracle.close_agent(self.agent)

    # Vault

    def post(self, path: str, /, **body: Any) -> Any:
        return self.vault.write(path, body)

    def put(self, key: str, value: str, field: str = "value") -> str:
        """Write a KV secret, and return a template that prints it."""
        self.post(f"kv/data/{self.name}/{key}", data={field: value})
        return self.kv(key)

    def kv(self, key: str) -> str:
        return f'{{{{ with secret "kv/data/{self.name}/{key}" }}}}{{{{ .Data.data.value }}}}{{{{ end }}}}'

    def policy(self, denied: str = "") -> None:
        self.post(f"sys/policies/acl/{self.name}", policy=ALLOW_ALL + (denied and block(f'path "{denied}"', capabilities=["deny"])))

    def method(self, kind: str, config: dict[str, Any], **keys: Any) -> None:
        self._method = block(f'method "{kind}"', block("config", **config), **keys)

    def approle(self, **role: Any) -> None:
        """Create the login role and its credential files. configure() does so unless the scenario has chosen a method."""
        self.policy()
        self.post(self.role, **{"token_policies": self.name, "token_ttl": "2h", **role})
        self.write("role-id", self.vault.read(f"{self.role}/role-id")["data"]["role_id"])
        if role.get("bind_secret_id", True):
            self.new_secret_id()
        self.method("approle", {**APPROLE_FILES, "remove_secret_id_file_after_reading": False})

    def new_secret_id(self) -> None:
        self.write("secret-id", self.post(f"{self.role}/secret-id")["data"]["secret_id"])

    def jwt(self, **role: Any) -> None:
        self.policy()
        self.post(f"sys/auth/{self.name}", type="jwt")
        self.post(f"auth/{self.name}/config", jwt_validation_pubkeys=self.servers.jwt_key().with_suffix(".pub").read_text())
        self.post(f"auth/{self.name}/role/job", role_type="jwt", user_claim="sub", bound_audiences="ci",
                  token_policies=self.name, **role)
        self.method("jwt", {"role": "job", "path": "@/jwt"}, mount_path=f"auth/{self.name}")
        self.new_jwt("first")

    def new_jwt(self, subject: str, **claims: Any) -> None:
        def encode(data: bytes) -> bytes:
            return base64.urlsafe_b64encode(data).rstrip(b"=")
        claims = {"iss": "ci", "aud": "ci", "sub": subject, "iat": int(time.time()), "exp": int(time.time()) + 900, **claims}
        text = encode(b'{"alg":"RS256"}') + b"." + encode(json.dumps(claims).encode())
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.servers.jwt_key()], input=text)
        self.write("jwt", (text + b"." + encode(signature)).decode())

    def tokens(self) -> list[str]:
        return [json.loads(exchange.body)["auth"]["client_token"] for exchange in self.relay.matching("/login")]

    def revoke_tokens(self) -> None:
        for token in self.tokens():
            self.post("auth/token/revoke", token=token)

    # Files

    def read(self, name: str = "app/out") -> str:
        return self.agent.read(name)

    def write(self, name: str, text: str, mode: int = 0o600) -> None:
        new = self.dir / f"{name}.new"
        new.write_text(text)
        new.chmod(mode)
        new.rename(self.dir / name)

    def mode(self, name: str = "app/out") -> str:
        return f"{(self.dir / name).stat().st_mode & 0o7777:04o}"

    def runs(self) -> int:
        return self.read("runs").count("\n")

    def mount(self, name: str, *arguments: str) -> None:
        if not self.servers.can_mount:
            raise Skipped("it needs a mount namespace")
        subprocess.run(["mount", *arguments, self.dir / name], check=True)
        self.cleanup.callback(subprocess.run, ["umount", "--lazy", self.dir / name], check=True)

    def fill(self, name: str) -> None:
        """Turn a directory into a file system that the file NAME/filler fills."""
        self.mount(name, "-t", "tmpfs", "-o", "size=256k,mode=700", "tmpfs")
        (self.dir / name / "filler").write_bytes(bytes(256 * 1024))

    # The agent

    def configure(self, text: str, *, ticks: bool = False, retries: int | None = None, auto_auth: str = "", **settings: Any) -> None:
        """`settings` go into template_config. With `ticks`, static secrets are read every second, and tick() can be used."""
        if not self._method:
            self.approle()
        if ticks:
            settings["static_secret_render_interval"] = "1s"
            tick = self.put("tick", "tick")
            text += block('env_template "TICK"', contents=tick) if "env_template" in text else template(tick, "@/tick")
        self.agent.vault_lines = [] if retries is None else [block("retry", num_retries=retries)]
        self.agent.login = Login(self._method + auto_auth)
        self.agent.configure(text + (block("template_config", **settings) if settings else ""), state_dir=False)

    def start(self, *flags: str, stdin: str = "/dev/null") -> None:
        self.agent.before = ["sh", "-c", 'umask 022; exec "$@" <"$0"', str(self.dir / stdin)]
        self.agent.launch(*flags)

    def stop(self, number: int = signal.SIGTERM) -> int:
        return self.agent.process.stop(number, DEADLINE_SECONDS)

    def exit_status(self) -> int | str:
        return self.agent.process.popen.returncode if self.poll(lambda: not self.agent.process.running()) else "still running"

    def one_shot(self) -> int | str:
        self.start("-exit-after-auth")
        return self.exit_status()

    # Waiting and observing

    def poll(self, condition: Callable[[], Any], seconds: float = DEADLINE_SECONDS, needs_agent: bool = True) -> bool:
        """Wait for a condition, unless the agent exits. The pauses grow, because many conditions cost a request to Vault."""
        deadline, pause = time.monotonic() + seconds, 0.1
        while True:
            is_last = (needs_agent and not self.agent.process.running()) or time.monotonic() > deadline
            if condition():
                return True
            if is_last:
                return False
            if interrupted.wait(pause):
                raise Failed("interrupted")
            pause = min(pause * 1.3, 0.7)

    def require(self, what: str, condition: Callable[[], Any], needs_agent: bool = True) -> None:
        """Wait for a precondition. If either agent misses it, the scenario fails."""
        if not self.poll(condition, needs_agent=needs_agent):
            raise Failed(f"{'timed out' if self.agent.process.running() else 'the agent exited'} while waiting for {what}")

    def started(self, name: str = "app/out") -> str:
        self.start()
        self.require(name, lambda: self.read(name))
        return self.read(name)

    def requests(self, count: int, suffix: str, status: int = 200) -> Callable[[], bool]:
        """Return a condition: from now on, the agent gets this many responses of this status for the path."""
        goal = len(self.relay.matching(suffix, status)) + count
        return lambda: len(self.relay.matching(suffix, status)) >= goal

    def tick(self, count: int = 3) -> None:
        """Let render intervals pass, as the agent counts them. This is how a scenario observes that something does not happen."""
        self.require(f"{count} render intervals", self.requests(count, "/tick"))

    def expect(self, what: str, value: Any, expected: Any = True) -> None:
        """Observe a value. True is better than False; other values must be the same for both agents."""
        self.observed[what] = Observation(value, expected)

    def count(self, what: str, value: int, at_most: int) -> None:
        """Observe a count, of which less is better."""
        self.observed[what] = Observation(value, at_most, is_count=True)

    def eventually(self, what: str, condition: Callable[[], Any]) -> None:
        self.expect(what, self.poll(condition))
        if not self.observed[what].value:
            raise Missed

    def becomes(self, text: str, name: str = "app/out") -> None:
        self.eventually(f"{name} becomes {text!r}", lambda: self.read(name) == text)
