"""One leasekeeperd of its own on a Vault that misbehaves on cue, and what must hold in every scene, whatever happened in it."""

import contextlib
import os
import re
import secrets
import shutil
import time

from servers import TOP

# servers.py makes provision importable: it stands first.
from servers import DEADLINE_SECONDS, Process, free_port, wait_until, write_private
from daemons import Agent, AgentConfig, UnixConnection, ask, base_env, bin_dir
from vault import Authority, FakeVault
import oracle

LOG_DIR = os.path.join(TOP, "build", "test-logs")
LIVELY_CPU = 0.25 if not oracle.SANITIZED else 1.0  # of a core; a busy loop takes all of it


def secret(name, path=None, *lines):
    """Return: a block of the configuration that gives a secret to whoever runs the test."""
    body = "\n  ".join([f'path = "{path or "database/creds/" + name}"', *lines, f'allow {{ user = "{os.geteuid()}" }}'])
    return f'secret "{name}" {{\n  {body}\n}}\n'


def certificate(name, path, *lines):
    body = "\n  ".join([f'path = "{path}"', 'common_name = "notes.localhost"', *lines,
                        f'allow {{ user = "{os.geteuid()}" }}'])
    return f'certificate "{name}" {{\n  {body}\n}}\n'


def forever(reply):
    """Return: a script that never ends."""
    return [{**reply, "forever": True}]


class FakeAgent(Agent):
    """leasekeeperd with a configuration for the fake Vault. blocks and vault_lines may be changed before a reload."""

    def __init__(self, scratch, vault, name):
        super().__init__(scratch, None, None, AgentConfig(log_level="debug"), name)
        self.vault = vault
        self.blocks, self.vault_lines = [], []
        self.address = vault.address
        self.ca_file = os.path.join(self.conf, "vault-ca.pem")

    def write_ca(self, source):
        with open(source, encoding="ascii") as f:
            self._own(self.ca_file + ".new", f.read())
        os.rename(self.ca_file + ".new", self.ca_file)

    def write_credentials(self):
        self._own(os.path.join(self.conf, "role-id"), "role")
        self._own(os.path.join(self.conf, "secret-id"), next(iter(self.vault.model.secret_ids)))

    def launch(self, env=None):
        words = [*self.before, *self.ids.prefix(self.uid), self.scratch.program(os.path.join(bin_dir(), "leasekeeperd"), self.uid),
                 "-config", self.config_file, "-log-level", self.config.log_level]
        self.process = Process("leasekeeperd", words, self.log, {**base_env(), **(env or {})})

    def config_text(self):
        lines = "\n  ".join(self.vault_lines)
        return f"""
vault {{
  address = "{self.address}"
  ca_cert = "{self.ca_file}"
  {lines}
}}
auto_auth {{
  method "approle" {{
    config {{
      role_id_file_path = "{self.conf}/role-id"
      secret_id_file_path = "{self.conf}/secret-id"
      remove_secret_id_file_after_reading = false
    }}
  }}
}}
listener "unix" {{ address = "{self.socket}" }}
listener "tcp" {{
  address = "127.0.0.1:{self.metrics_port}"
  role = "metrics_only"
}}
state_dir = "{self.state}"
{"".join(self.blocks)}
"""


class Scene:
    """The agent, its Vault, and what a test does to both."""

    number = 0
    shared = None  # one CA for all: making one takes longer than most scenes

    def __init__(self, scratch):
        Scene.number += 1
        Scene.shared = Scene.shared or Authority(scratch.folder("fake-vault", os.geteuid(), 0o700))
        self.scratch = scratch
        self.vault = FakeVault(authority=Scene.shared, port=free_port())
        self.model = self.vault.model
        secret_id = "sid-" + secrets.token_urlsafe(16)
        self.model.secret_ids = {secret_id}
        self.model.given.add(secret_id)
        self.agent = FakeAgent(scratch, self.vault, f"scene{Scene.number}")
        self.agent.write_ca(self.vault.ca_cert)
        self._others = []

    # --- the agent
    def start(self, *blocks, ready=True, env=None, vault=()):
        self.agent.blocks = list(blocks)
        self.agent.vault_lines = list(vault)
        self.agent.start(ready, env)
        return self.agent

    def stop(self):
        """Ends the agent, and waits until its Vaults have dealt with all that it sent."""
        self.agent.stop()
        wait_until("its connections to end", lambda: not any(v.connections() for v in [self.vault, *self._others]))

    def relaunch(self, env=None, seconds=DEADLINE_SECONDS):
        self.agent.launch(env)
        self.agent.wait_ready(seconds)

    def ask(self, method, path, body=None, timeout=30):
        return ask(UnixConnection(self.agent.socket, timeout), method, path, body)

    def read(self, name):
        """Return: the answer for a secret."""
        return self.ask("GET", f"/agent/v1/secrets/{name}?consumer=test")

    def data(self, name):
        answer = self.read(name)
        assert answer.status == 200, f"{name}: {answer.status} {answer.text}"
        return answer.json()

    def rotate(self, *names):
        """The bad answer for one may count as an outage: the next then waits, and is replaced by itself."""
        for name in names:
            answer = self.ask("POST", f"/agent/v1/rotate/{name}")
            waits = answer.status == 429 and [w["name"] for w in answer.json()["waiting"]] == [name]
            assert answer.status == 202 or waits, f"{name}: {answer.status} {answer.text}"

    def versions(self):
        return self.agent.versions()

    def status_of(self, name):
        return next(s for s in self.agent.status()["secrets"] if s["name"] == name)

    def wait_other(self, name, before, seconds=DEADLINE_SECONDS):
        """Return: the version of a secret once it is there and not `before`."""
        return wait_until(f"another version of {name} than {before}",
                          lambda: v if (v := self.versions()[name]) not in (0, before) else None, seconds, 0.05)

    def wait_status(self, name, what, test, seconds=DEADLINE_SECONDS):
        return wait_until(f"{name}: {what}", lambda: s if test(s := self.status_of(name)) else None, seconds, 0.05)

    def wait_log(self, text, seconds=DEADLINE_SECONDS):
        wait_until(f"'{text}' in the log", lambda: text in self.agent.process.log_text(), seconds, 0.1)

    def wait_good(self, seconds=DEADLINE_SECONDS):
        wait_until("health to be ok", lambda: self.health()["status"] == "ok", seconds, 0.1)

    def health(self):
        return self.ask("GET", "/agent/v1/health").json()

    def metric(self, name):
        """Return: the value of one sample, its labels included in the name; None where there is none."""
        found = re.search(r"^%s (\S+)$" % re.escape(name), self.metrics(), re.M)
        return float(found[1]) if found else None

    def metrics(self):
        return self.agent.metrics()

    # --- its Vault
    def other_vault(self, **kwargs):
        vault = FakeVault(**{"authority": Scene.shared, "port": free_port(), **kwargs})
        self._others.append(vault)
        return vault

    def count(self, pattern="*"):
        return len(self.vault.requests(pattern))

    @contextlib.contextmanager
    def at_most(self, count, pattern="*"):
        """The block makes at most so many requests for a path."""
        before = self.count(pattern)
        yield
        made = self.vault.requests(pattern)[before:]
        assert len(made) <= count, f"{len(made)} requests for {pattern}: {[r.path for r in made][:40]}"

    # --- what the agent costs
    @contextlib.contextmanager
    def calm(self, share=LIVELY_CPU):
        """The block makes it no busy loop; one that is over at once is watched for two seconds: a tick is 10 ms."""
        began, before = time.monotonic(), self.agent.process.cpu_seconds()
        yield
        time.sleep(max(0, began + 2 - time.monotonic()))
        share_taken = (self.agent.process.cpu_seconds() - before) / (time.monotonic() - began)
        assert share_taken < share, f"{share_taken:.0%} of a core"

    # --- what holds in every scene
    def check(self, recovers=False):
        agent = self.agent
        texts = {agent.log: oracle.read_text(agent.log)}
        if agent.process:
            texts.update(oracle.process_texts(agent.process.pid))
            texts.update(oracle.check_daemon(agent, recovers))
        oracle.check_texts(texts, list(self.model.given))

    def close(self):
        """Return: the exit code of the agent, None if it did not run."""
        code = self.agent.stop()
        for vault in [self.vault, *self._others]:
            vault.close()
        return code

    # --- for the report of a failure
    def logs(self):
        """Without the lines that our own polling made."""
        short = self.agent.log + ".short"
        with open(self.agent.log, encoding="utf-8", errors="replace") as f:
            write_private(short, "".join(line for line in f if "connection closed: the peer" not in line))
        return [short]

    def keep_logs(self, test_name):
        folder = os.path.join(LOG_DIR, re.sub(r"[^\w.-]+", "-", test_name)[:100])
        shutil.rmtree(folder, ignore_errors=True)
        os.makedirs(folder)
        shutil.copy(self.agent.log, folder)
        return folder
