"""The POSTs that fail, are repeated or wait while a server is restarted for a new database user.

The servers run with the recipes of docs/RECIPES.md. gunicorn also runs without -listen, and under the reference agent's `exec`.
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
from restarted_servers import Gunicorn, NodeJs, Puma, SpringBoot  # noqa: E402

POSTS_PER_SECOND = 50
ROTATIONS = 10


class WithoutListen(Gunicorn):
    def command(self) -> str:
        return re.sub(r"-listen \S+", "", super().command()).rstrip() + f" --bind 127.0.0.1:{self.port}"


class UnderReference(WithoutListen):
    """The reference cannot be told to rotate, so its leases are short. Their users stay, so that only a restart fails a request."""

    def start_agent(self, _hcl: str) -> None:
        pool, ours = self.pool, self.pool.agent
        pool.vault.write(f"{pool.mount}/roles/app", {"default_ttl": "6s", "max_ttl": "6s", "revocation_statements": ["SELECT 1"]})
        self.agent = pool.agent = Agent(ours.scratch, ours.address, ours.ca_file, login=ours.login, user=self.ids.app,
                                        program=bao_program(), mode="agent")

    def launch(self) -> servers.Process:
        self.prepare()
        command = [*self.command().partition(" -- ")[2].split(), "--chdir", str(self.home)]
        url = self.adapt("postgres://{{ .Data.username }}:{{ .Data.password }}@db.example:5432/notes")
        return self.agent.configure(f"""
            env_template "DATABASE_URL" {{ contents = "{{{{ with secret `{self.pool.path}` }}}}{url}{{{{ end }}}}" }}
            exec {{ command = {json.dumps(["setpriv", "--pdeathsig", "TERM", *command])} }}""").start().process


WITH_LISTEN = {"gunicorn, -listen, nginx": Gunicorn, "Puma, -listen, nginx": Puma, "Node.js, -listen, nginx": NodeJs}
ROWS = {**WITH_LISTEN, "gunicorn, nginx": WithoutListen, f"gunicorn under {THEIRS}, nginx": UnderReference,
        "Spring Boot, HAProxy": SpringBoot}


class Posts(threading.Thread):
    """Sends POSTs at random times, without waiting for earlier ones, so a server that holds requests gets no fewer of them."""

    def __init__(self, server: Any) -> None:
        super().__init__()
        self.server, self.is_over = server, threading.Event()
        self.users: set[str] = {server.request()}
        self.sent = 0
        self.waits: list[float] = []
        self.failures: list[str] = []

    def send(self, due: float) -> None:
        try:
            self.users.add(self.server.request())
        except (OSError, http.client.HTTPException) as error:
            self.failures.append(repr(error))
        self.waits.append(time.monotonic() - due)

    def run(self) -> None:
        due = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(1000) as threads:
            while not self.is_over.wait(due - time.monotonic()):
                self.sent += 1
                threads.submit(self.send, due)
                due += random.expovariate(POSTS_PER_SECOND)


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
    finally:
        posts.is_over.set()
        posts.join()
    stored = server.stored()
    if not set(server.confirmed) <= set(stored):
        raise servers.Failed(f"{server.program} confirmed a POST that is not in the database")
    return {"rotations": len(posts.users) - 1, "posts": len(posts.waits), "failed": len(posts.failures),
            "repeated": len(stored) - len(set(stored)), "longest_s": max(posts.waits), "errors": sorted(set(posts.failures))}


class Bench:
    def __init__(self) -> None:
        self.results, self.noise = measure.Results(), measure.noise()
        self.versions = {name: re.findall(r"\d[\d.]+", subprocess.check_output([name, "--version"], text=True))[0]
                         for name in ("gunicorn", "puma", "node")}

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
        return [report.Goal(f"{title}: failed or repeated POSTs", "0",
                            sum(self.results.value("restarts", title, key) for key in ("failed", "repeated")), 0)
                for title in WITH_LISTEN]

    def text(self) -> str:
        columns = (("rotations", "rotations", 0), ("POSTs", "posts", 0), ("failed", "failed", 0), ("repeated", "repeated", 0),
                   ("longest wait, s", "longest_s", 2))
        rows = [[title, *(report.number(self.results.value("restarts", title, key), digits) for _, key, digits in columns)]
                for title in ROWS]
        versions = "; ".join(f"{name} {version}" for name, version in self.versions.items())
        return "\n\n".join([report.goals_table(self.targets()), report.table(["server, proxy", *(c[0] for c in columns)], rows),
                            f"Others used {100 * self.noise:.0f} % of the machine before the run. Versions: {versions}.\n"])


def bench(plan: Any, _folder: str) -> Bench:
    subprocess.run([RECIPES / "install.sh", "restarts"], check=True)
    result = Bench()
    with contextlib.ExitStack() as stack:
        scratch = servers.Scratch("leasekeeper-bench")
        stack.callback(scratch.remove)
        bao, postgresql = servers.OpenBao(scratch), PostgreSql(scratch)
        for server in (bao, postgresql):
            stack.callback(server.stop)
            server.start()
        result.versions[bao.title] = bao.vault().read("sys/health")["version"]
        for title in ROWS:
            result.run(scratch, PoolFixture(scratch, bao, postgresql), title, 1 if plan.quick else ROTATIONS)
    return result
