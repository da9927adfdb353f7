"""The POSTs that fail, are repeated or wait while a server is restarted for a new database user.

The servers run with the recipes of docs/RECIPES.md. gunicorn also runs with neither -relay nor -listen, and under the reference
agent's `exec`.
"""

import concurrent.futures
import contextlib
import http.client
import json
import random
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import measure
import report
import servers
from agent_bench import THEIRS, say
from daemons import Agent
from pool_fixture import PoolFixture
from postgresql import PostgreSql
from programs import bao_program

RECIPES = Path(servers.TOP, "tests/integration/programs")
sys.path.append(str(RECIPES))

from installed import Programs  # noqa: E402
import restarted_servers as recipes  # noqa: E402

POSTS_PER_SECOND = 50
ROTATIONS = 10


class WithoutListen(recipes.GunicornWithListen):
    def command(self) -> str:
        return re.sub(r"-listen \S+", "-on-change restart", super().command()).rstrip() + " --bind 127.0.0.1:8000"


class UnderReference(WithoutListen):
    """The reference cannot be told to rotate, so its leases are short. Their users stay, so that only a restart fails a request."""

    def prepare_role(self) -> None:
        role = {"default_ttl": "6s", "max_ttl": "6s", "revocation_statements": ["SELECT 1"]}
        self.pool.vault.write(f"{self.pool.mount}/roles/app", role)

    def start_agent(self, _hcl: str) -> None:
        pool, ours = self.pool, self.pool.agent
        self.prepare_role()
        self.agent = pool.agent = Agent(ours.scratch, ours.address, ours.ca_file, login=ours.login, user=self.ids.app,
                                        program=bao_program(), mode="agent")

    def launch(self) -> servers.Process:
        self.prepare()
        command = [*self.adapt(self.command()).partition(" -- ")[2].split(), "--chdir", str(self.home)]
        url = self.adapt("postgres://{{ .Data.username }}:{{ .Data.password }}@db.example:5432/notes")
        return self.agent.configure(f"""
            env_template "DATABASE_URL" {{ contents = "{{{{ with secret `{self.pool.path}` }}}}{url}{{{{ end }}}}" }}
            exec {{ command = {json.dumps(["setpriv", "--pdeathsig", "TERM", *command])} }}""").start().process


WITH_OVERLAP = {"Spring Boot, -overlap": recipes.SpringBoot, "gunicorn, -overlap": recipes.Gunicorn,
                "Puma with workers, -overlap": recipes.Puma, "Node.js, -overlap": recipes.NodeJs}
HOLDING_REQUESTS = {"Spring Boot, -relay": recipes.SpringBootWithRelay, "gunicorn, -listen, nginx": recipes.GunicornWithListen,
                    "Puma, -listen, nginx": recipes.PumaWithListen, "Node.js, -listen, nginx": recipes.NodeJsWithListen}
ROWS = {**WITH_OVERLAP, **HOLDING_REQUESTS, "gunicorn, nginx": WithoutListen, f"gunicorn under {THEIRS}, nginx": UnderReference}


class Posts(threading.Thread):
    """Sends POSTs at random times, without waiting for earlier ones, so a server that holds requests gets no fewer of them.

    Every second POST uses a keep-alive connection, and the others a new one.
    """

    per_second = POSTS_PER_SECOND

    def __init__(self, server: Any) -> None:
        super().__init__()
        self.server, self.is_over = server, threading.Event()
        self.users: set[str] = {server.request()}
        self.sent = 0
        self.waits: list[float] = []
        self.failures: list[str] = []

    def send(self, due: float, keeps_alive: bool) -> None:
        try:
            self.users.add(self.server.request_with_keep_alive() if keeps_alive else self.server.request())
        except (OSError, http.client.HTTPException) as error:
            self.failures.append(repr(error))
        self.waits.append(time.monotonic() - due)

    def run(self) -> None:
        due = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(1000) as threads:
            while not self.is_over.wait(due - time.monotonic()):
                self.sent += 1
                threads.submit(self.send, due, self.sent % 2 == 0)
                due += random.expovariate(self.per_second)


def rotate_under_load(server: Any, rotations: int) -> dict[str, Any]:
    posts = Posts(server)
    posts.start()
    try:
        for count in range(1, rotations + 1):
            if not server.agent.is_reference:
                # Real rotations are hours apart, so one does not meet the requests that the previous one has held.
                server.process.wait_for("the held requests to finish", lambda: posts.sent - len(posts.waits) <= 2, 180)
                server.pool.request_rotation()
            server.process.wait_for("a response from the next user", lambda count=count: len(posts.users) > count, 180)
        if not server.agent.is_reference:
            servers.wait_until("the last old process to exit", lambda: len(server.pool.users()) == 1, step=0.5)
    finally:
        posts.is_over.set()
        posts.join()
    stored = server.stored()
    if not set(server.confirmed) <= set(stored):
        raise servers.Failed(f"{server.program} confirmed a POST that is not in the database")
    return {"rotations": len(posts.users) - 1, "posts": len(posts.waits), "reused": len(server.reused),
            "failed": len(posts.failures), "repeated": len(stored) - len(set(stored)), "longest_s": max(posts.waits),
            "errors": sorted(set(posts.failures))}


def version(*command: str | Path) -> str:
    return str(re.findall(r"\d[\d.]+", subprocess.check_output(command, stderr=subprocess.STDOUT, text=True))[0])


class Bench:
    def __init__(self) -> None:
        self.results, self.noise = measure.Results(), measure.noise()
        self.versions = {Path(program).name: version(program, "--version")
                         for program in ("gunicorn", "puma", f"{servers.TOP}/build/programs/node_newest/bin/node")}

    def run(self, scratch: servers.Scratch, pool: PoolFixture, title: str, rotations: int) -> None:
        say(f"{title} ...")
        programs = Programs(scratch, pool.database)
        try:
            server = ROWS[title](programs, pool, 'allow { user = "myapp" }')
            self.results.add("restarts", title, **rotate_under_load(server, rotations))
        finally:
            programs.stop()
            pool.stop()

    def targets(self) -> list[report.Goal]:
        return [*(report.Goal(f"{title}: failed or repeated POSTs", "0",
                              sum(self.results.value("restarts", title, key) for key in ("failed", "repeated")), 0)
                  for title in WITH_OVERLAP | HOLDING_REQUESTS),
                *(report.Goal(f"{title}: longest wait, s", "<= 1", self.results.value("restarts", title, "longest_s"))
                  for title in WITH_OVERLAP)]

    def text(self) -> str:
        columns = (("rotations", "rotations", 0), ("POSTs", "posts", 0), ("on a reused connection", "reused", 0),
                   ("failed", "failed", 0), ("repeated", "repeated", 0), ("longest wait, s", "longest_s", 2))
        rows = [[title, *(report.number(self.results.value("restarts", title, key), digits) for _, key, digits in columns)]
                for title in ROWS]
        versions = "; ".join(f"{name} {version}" for name, version in self.versions.items())
        return "\n\n".join([report.goals_table(self.targets()), report.table(["server, proxy", *(c[0] for c in columns)], rows),
                            f"Others used {100 * self.noise:.0f} % of the machine before the run. Versions: {versions}.\n"])


@contextlib.contextmanager
def installed_servers(part: str = "restarts") -> Iterator[tuple[servers.Scratch, servers.OpenBao, PostgreSql]]:
    """Install the programs of that part, and run Vault and PostgreSQL."""
    subprocess.run([RECIPES / "install.sh", part], check=True)
    with contextlib.ExitStack() as stack:
        scratch = servers.Scratch("leasekeeper-bench")
        stack.callback(scratch.remove)
        bao, postgresql = servers.OpenBao(scratch), PostgreSql(scratch)
        for server in (bao, postgresql):
            stack.callback(server.stop)
            server.start()
        yield scratch, bao, postgresql


def bench(plan: Any, _folder: str) -> Bench:
    with installed_servers() as (scratch, bao, postgresql):
        result = Bench()
        result.versions[bao.title] = bao.vault().read("sys/health")["version"]
        for title in ROWS:
            result.run(scratch, PoolFixture(scratch, bao, postgresql), title, 1 if plan.quick else ROTATIONS)
    return result
