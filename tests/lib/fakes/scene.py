"""One leasekeeperd of its own on a Vault that misbehaves on cue, and what must hold in every scene, whatever happened in it."""

import contextlib
import os
import re
import secrets
import shutil
import time

from daemons import Agent, approle
from servers import DEADLINE_SECONDS, TOP, free_port, wait_until, write_private

# servers.py makes provision importable: it stands first.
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


class SceneConfig:
    """The listeners of an agent on a fake Vault. The test supplies agent.blocks and agent.vault_lines."""

    log_level, method = "debug", ""

    def text(self, agent):
        return f"""listener "unix" {{ address = "{agent.socket}" }}
listener "tcp" {{
  address = "127.0.0.1:{agent.metrics_port}"
  role = "metrics_only"
}}
"""


def agent_on_fake(scratch, vault, name):
    login = approle(lambda: "role", lambda: next(iter(vault.model.secret_ids)))
    return Agent(scratch, vault.address, login=login, user=scratch.ids.agent, config=SceneConfig(), name=name)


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
        self.agent = agent_on_fake(scratch, self.vault, f"scene{Scene.number}")
        self.agent.write_ca(self.vault.ca_cert)
        self._others = []

    # --- the agent
    def start(self, *blocks, ready=True, env=None, vault=()):
        self.agent.blocks = list(blocks)
        self.agent.vault_lines = list(vault)
        self.agent.start(env, ready=ready)
        return self.agent

    def stop(self):
        """Ends the agent, and waits until its Vaults have dealt with all that it sent."""
        self.agent.stop()
        wait_until("its connections to end", lambda: not any(v.connections() for v in [self.vault, *self._others]))

    def relaunch(self, env=None, seconds=DEADLINE_SECONDS):
        self.agent.launch(env=env)
        self.agent.wait_ready(seconds)

    def ask(self, method, path, body=None, timeout=30):
        return self.agent.ask(method, path, body, timeout=timeout)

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
        texts = {agent.log_file: oracle.read_text(agent.log_file)}
        if agent.process and not agent.is_stopped:
            texts.update(oracle.process_texts(agent.process.pid))
            texts.update(oracle.check_daemon(agent, recovers))
        oracle.check_texts(texts, list(self.model.given))

    def close(self):
        """Return: the exit code of the agent, None if it did not run."""
        code = None if self.agent.is_stopped else self.agent.stop()
        for vault in [self.vault, *self._others]:
            vault.close()
        return code

    # --- for the report of a failure
    def logs(self):
        """Without the lines that our own polling made."""
        short = self.agent.log_file + ".short"
        with open(self.agent.log_file, encoding="utf-8", errors="replace") as f:
            write_private(short, "".join(line for line in f if "connection closed: the peer" not in line))
        return [short]

    def keep_logs(self, test_name):
        folder = os.path.join(LOG_DIR, re.sub(r"[^\w.-]+", "-", test_name)[:100])
        shutil.rmtree(folder, ignore_errors=True)
        os.makedirs(folder)
        shutil.copy(self.agent.log_file, folder)
        return folder
