"""Whether ten times the work costs ten times the CPU: rotating many leases, and connecting many new consumers.

A stub takes the place of Vault, because a database needs minutes to create 20,000 users.
"""

import collections
import contextlib
import http.server
import json
import os
import re
import secrets
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import measure
import report
from agent_bench import FILE_BLOCKS, say
from consumer_bench import Consumers
from daemons import base_env
from servers import TOP, Failed

PATIENCE_SECONDS = 600


class StubVault(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1
    server: Any

    def do_GET(self) -> None:
        request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body: dict[str, Any] = {"request_id": "r", "lease_id": "", "renewable": False, "lease_duration": 0}
        if self.path.endswith(("/login", "/renew-self")):
            body["auth"] = {"client_token": "hvs." + "x" * 30, "accessor": "a" * 24, "policies": ["bench"],
                            "lease_duration": 36000, "renewable": True, "token_type": "service"}
        elif "/ui/mounts/kv/" in self.path:
            body["data"] = {"path": "kv/", "type": "kv", "options": {"version": "2"}}
        elif self.path.startswith("/v1/kv/data/"):
            self.server.events["issued"].append(self.path)
            body["data"] = {"data": {"value": self.server.value}, "metadata": {"version": 1, "deletion_time": "", "destroyed": False}}
        elif "/ui/mounts/" in self.path:
            body["data"] = {"path": "database/", "type": "database", "options": None}
        elif "/creds/" in self.path:
            self.server.events["issued"].append(self.path)
            body |= {"lease_id": f"{self.path[4:]}/{secrets.token_hex(12)}", "renewable": True, "lease_duration": 3600,
                     "data": {"username": secrets.token_hex(8), "password": secrets.token_hex(8)}}
        elif "/leases/renew" in self.path:
            self.server.events["renewed"].append(self.path)
            body |= {"lease_id": json.loads(request)["lease_id"], "renewable": True, "lease_duration": 3600}
        elif "/leases/revoke" in self.path:
            self.server.events["revoked"].append(self.path)
        else:
            body = {"initialized": True, "sealed": False, "standby": False}
        text = json.dumps(body).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_PUT = do_POST = do_GET

    def log_message(self, *_args: Any) -> None:
        pass


class StubServer(http.server.ThreadingHTTPServer):
    request_queue_size = 128
    value = "small"  # Every KV secret has this value.

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), StubVault)
        self.events: dict[str, list[str]] = collections.defaultdict(list)


class Agent:
    """An agent that has fetched so many secrets, named r0, r1 and so on. By default they are leases. All templates show r0."""

    command = (os.path.join(TOP, "build", "leasekeeperd"),)

    def __init__(self, leases: int, stack: contextlib.ExitStack, prefix: str = "database/creds", templates: int = 0):
        self.vault = stack.enter_context(StubServer())
        threading.Thread(target=self.vault.serve_forever, daemon=True).start()
        stack.callback(self.vault.shutdown)
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm")))
        self.socket = str(directory / "socket")
        (directory / "role-id").write_text("bench")
        (directory / "agent.hcl").write_text(f"""
vault {{ address = "http://127.0.0.1:{self.vault.server_port}"  rate_limit = 0 }}
auto_auth {{ method "approle" {{ config {{ role_id_file_path = "{directory}/role-id" }} }} }}
listener "unix" {{ address = "{self.socket}" }}
limits {{ max_connections = 4000 }}
state_dir = "{directory}/state"
log_level = "error"
""")
        self.directory = directory
        (directory / "out").mkdir()
        blocks = [f'secret "r{i}" {{ path = "{prefix}/r{i}"  {self.settings(i)}  allow {{ user = "{os.geteuid()}" }} }}\n'
                  for i in range(leases)]
        text = f'{{{{ with secret \\"{prefix}/r0\\" }}}}{{{{ .Data }}}}{{{{ end }}}}'
        blocks += [f'template {{ contents = "{text}"  destination = "{directory}/out/{i}" }}\n' for i in range(templates)]
        for i in range(0, len(blocks), FILE_BLOCKS):
            (directory / f"secrets-{i}.hcl").write_text("".join(blocks[i:i + FILE_BLOCKS]))
        self.start(stack)
        self.wait_for(f"{leases:,} leases", lambda: len(self.vault.events["issued"]) >= leases)
        self.state = directory / "state"

    def settings(self, _number: int) -> str:
        """Return the settings of a secret's block, besides its path and its allow rule."""
        return 'grace = "0s"'

    def start(self, stack: contextlib.ExitStack) -> None:
        self.process = stack.enter_context(subprocess.Popen([*self.command, "-config", self.directory], env=base_env()))
        stack.callback(self.process.terminate)

    def wait_for(self, what: str, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not is_done():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise Failed(f"the agent exited or timed out before {what}")
            time.sleep(0.1)
        measure.wait_until_idle([self.process.pid])


def rotate(agent: Agent, count: int, _stack: contextlib.ExitStack) -> None:
    agent.process.send_signal(signal.SIGUSR1)
    agent.wait_for(f"{count:,} revocations", lambda: len(agent.vault.events["revoked"]) >= count)


def connect(agent: Agent, count: int, stack: contextlib.ExitStack) -> None:
    """Each consumer opens a stream and acknowledges the version. The work ends once the state has all of that."""
    def is_saved() -> bool:
        return len(re.findall(r'"acked":[1-9]', (agent.state / "secret-r0.json").read_text())) == count

    Consumers(agent, count, stack).take_next_version()
    agent.wait_for(f"saving {count:,} consumers", is_saved)


class Part:
    """This stands for a module in bench.py."""

    def __init__(self, name: str, work: Callable[[Agent, int, contextlib.ExitStack], None], few: int):
        self.name, self.work, self.counts = name, work, (few, 10 * few)
        self.results = measure.Results()
        self.versions: dict[str, str] = {}

    @contextlib.contextmanager
    def prepare(self, count: int) -> Iterator[tuple[Agent, contextlib.ExitStack]]:
        with contextlib.ExitStack() as stack:
            yield Agent(count if self.work is rotate else 1, stack), stack

    def bench(self, plan: Any, _folder: str) -> "Part":
        self.rounds = plan.rounds
        for count in self.counts * plan.rounds:
            say(f"{self.name}: {count:,} ...")
            with self.prepare(count) as (agent, stack):
                cpu_s = measure.cpu_seconds([agent.process.pid])
                self.work(agent, count, stack)
                self.results.add(self.name, f"{count:,}", cpu_ms=(measure.cpu_seconds([agent.process.pid]) - cpu_s) * 1e3)
        return self

    def targets(self) -> list[Any]:
        few, many = (f"{count:,}" for count in self.counts)
        return [report.Goal(f"{self.name}: CPU for {many}, of that for {few}", "<= 12",
                            self.results.ratio(self.name, many, few, "cpu_ms"), 1)]

    def text(self) -> str:
        rows = [[f"{count:,}", report.number(self.results.value(self.name, f"{count:,}", "cpu_ms"), 1)] for count in self.counts]
        return "\n\n".join([report.goals_table(self.targets()), report.table([self.name, "CPU, ms"], rows),
                            f"Medians of {self.rounds} rounds, with a stub in place of Vault.\n"])


ROTATION, NEWCOMERS = Part("rotated leases", rotate, 1000), Part("new consumers", connect, 300)
