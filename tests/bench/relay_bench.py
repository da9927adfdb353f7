"""The relay of `leasekeeper exec` beside HAProxy in TCP mode: requests a second, and the memory of idle connections.

Both pass their connections to the same nginx, which runs under `leasekeeper exec` and has a session of its own, as each relay has.
Linux shares the CPU between sessions first, so a relay in the session of nginx would get less time than the other.
"""

import contextlib
import http.client
import re
import sys
import time
from typing import Any

import measure
import report
import rounds
import servers
from agent_bench import say
from pool_fixture import PoolFixture
from restart_bench import RECIPES, installed_servers, version

sys.path.append(str(RECIPES))

from database_clients import Client, is_listening  # noqa: E402
from installed import Programs  # noqa: E402

OURS, HAPROXY, ONE_THREAD, DIRECT = "-relay", "HAProxy", "HAProxy, one thread", "no relay"
CONNECTIONS, IDLE_CONNECTIONS = 50, 8000
SMALL = f"small responses, {CONNECTIONS} connections"
# The location of each case in nginx, and its number of connections.
CASES = {SMALL: ("/small", CONNECTIONS), "small responses, one client": ("/small", 1),
         "a connection for each request": ("/once", CONNECTIONS), "1 MB responses, 8 connections": ("/large", 8)}
NGINX = f"{servers.TOP}/build/nginx/usr/sbin/nginx"


class RelayedNginx(Client):
    """nginx reads no variables, so a shell writes its private port into the configuration."""

    def launch(self) -> servers.Process:
        temporary = "".join(f"{kind}_temp_path {self.home}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        self.write("nginx.in", f"""
            daemon off;
            master_process off;
            pid {self.home}/pid;
            events {{ worker_connections {2 * IDLE_CONNECTIONS}; }}
            http {{
                access_log off;
                {temporary}
                keepalive_timeout 1h;
                keepalive_requests 1000000000;
                server {{
                    listen 127.0.0.1:PORT backlog=1024;
                    location / {{ return 200 "hello"; }}
                    location /once {{ keepalive_timeout 0; return 200 "hello"; }}
                    location /large {{ root {self.home}; sendfile on; try_files /large =404; }}
                }}
            }}""")
        self.write("large", "x" * 1_000_000)
        nginx = self.programs.scratch.program(NGINX, self.ids.app)
        script = f"sed s/:PORT/:$PORT/ nginx.in >nginx.conf && exec setsid --wait {nginx} -e stderr -c {self.home}/nginx.conf"
        command = f"leasekeeper exec -relay PORT=127.0.0.1:{self.port} -env DB_USER=db.username -- sh -c '{script}'"
        return self.start_command("leasekeeper exec", command, self.home)

    def private_port(self) -> int:
        self.get("/")
        return int(re.findall(r"127.0.0.1:(\d+)", (self.home / "nginx.conf").read_text())[0])

    def start_haproxy(self, setting: str) -> tuple[int, int]:
        """Return its port and its process ID."""
        port = servers.free_port()
        config = self.write(f"haproxy-{port}.cfg", f"""
            global
                maxconn {IDLE_CONNECTIONS + 100}
                {setting}
            listen relay
                mode tcp
                bind 127.0.0.1:{port}
                timeout connect 5s
                timeout client 1h
                timeout server 1h
                server nginx 127.0.0.1:{self.private_port()}\n""")
        process = self.programs.start(f"haproxy-{port}", [self.programs.prefix("haproxy") / "usr/sbin/haproxy", "-f", config],
                                      self.ids.app)
        process.wait_for("HAProxy to listen", lambda: is_listening(port))
        return port, process.pid


def get(connection: http.client.HTTPConnection) -> None:
    connection.request("GET", "/")
    response = connection.getresponse()
    if response.read() != b"hello" or response.will_close:
        raise servers.Failed(f"nginx did not keep an idle connection, or responded with status {response.status}")


def idle_memory(port: int, pid: int) -> dict[str, float]:
    """Each connection carries a request before the measurement, and another after it, which proves that it stayed open."""
    before = measure.status_kib([pid], "VmRSS")
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)))
                       for _ in range(IDLE_CONNECTIONS)]
        for connection in connections:
            get(connection)
        after = measure.status_kib([pid], "VmRSS")
        for connection in connections:
            get(connection)
    return {"added_mb": measure.mb(after - before), "total_mb": measure.mb(after)}


def throughput(case: str, port: int, pid: int | None, seconds: int) -> dict[str, float]:
    location, connections = CASES[case]
    cost = measure.Cost(**({"cpu": [pid]} if pid else {}))
    run = measure.wrk(f"http://127.0.0.1:{port}{location}", "list", connections, seconds)
    if run["errors"] or run["bad_status"]:
        raise servers.Failed(f"requests to port {port} failed: {run}")
    return {"per_second": run["per_second"], **cost.per(run["requests"])}


class Bench:
    def __init__(self, plan: Any) -> None:
        self.deadline = time.monotonic() + plan.part_limit_seconds
        self.plan, self.results, self.noise = plan, measure.Results(), measure.noise()
        self.versions = {"HAProxy": version(f"{servers.TOP}/build/programs/haproxy/usr/sbin/haproxy", "-v"),
                         "nginx": version(NGINX, "-v")}

    def run(self, nginx: RelayedNginx) -> None:
        relays = {OURS: (nginx.port, nginx.process.pid), HAPROXY: nginx.start_haproxy(""),
                  ONE_THREAD: nginx.start_haproxy("nbthread 1")}
        # Memory comes first, because a process would use again what the other measurement has freed.
        for who, (port, pid) in relays.items():
            say(f"{who}: {IDLE_CONNECTIONS:,} idle connections ...")
            self.results.add("idle", who, **idle_memory(port, pid))
            measure.wait_until_idle([pid])
        targets = {**relays, DIRECT: (nginx.private_port(), None)}
        for number in rounds.until_precise(self.plan.rounds, self.deadline, self.ratios):
            say(f"round {number + 1} ...")
            for case in CASES:
                order = list(targets) if case == SMALL else [OURS, HAPROXY]
                for who in order[::-1] if number % 2 else order:
                    self.results.add(case, who, **throughput(case, *targets[who], self.plan.seconds))

    def ratios(self) -> list[rounds.Ratios]:
        return [rounds.Ratios(f"{title}: {case}", self.results.ratios(case, OURS, HAPROXY, figure))
                for title, figure in (("Requests a second", "per_second"), ("CPU for a request", "cpu_us")) for case in CASES]

    def targets(self) -> list[report.Goal]:
        return [*(report.Goal(f"-relay: requests a second / HAProxy's, {case}", ">= 1.0",
                              self.results.ratio(case, OURS, HAPROXY, "per_second")) for case in CASES),
                report.Goal("-relay: CPU for a small request / HAProxy's", "<= 0.8",
                            self.results.ratio(SMALL, OURS, HAPROXY, "cpu_us")),
                report.Goal(f"-relay: memory added by {IDLE_CONNECTIONS:,} idle connections, MB", "<= 4",
                            self.results.value("idle", OURS, "added_mb"), 1)]

    def text(self) -> str:
        table = report.comparison("in front of nginx", self.results, (OURS, HAPROXY, ONE_THREAD, DIRECT), [
            *((f"Requests a second: {case}", case, "per_second", 0) for case in CASES),
            *((f"CPU for a request, µs: {case}", case, "cpu_us", 1) for case in CASES),
            (f"Memory added by {IDLE_CONNECTIONS:,} idle connections, MB", "idle", "added_mb", 1),
            ("Memory with them, MB", "idle", "total_mb", 1)])
        versions = "; ".join(f"{name} {number}" for name, number in self.versions.items())
        ratios = report.table([f"{OURS} / {HAPROXY}", *rounds.HEAD], [each.row() for each in self.ratios()])
        return "\n\n".join([report.goals_table(self.targets()), table, ratios,
                            f"Medians of interleaved rounds of {self.plan.seconds} s. "
                            f"Others used {100 * self.noise:.0f} % of the machine before the run. Versions: {versions}.\n"])


def bench(plan: Any, _folder: str) -> Bench:
    with installed_servers() as (scratch, bao, postgresql), contextlib.ExitStack() as stack:
        result, pool = Bench(plan), PoolFixture(scratch, bao, postgresql)
        programs = Programs(scratch, pool.database)
        stack.callback(pool.stop)
        stack.callback(programs.stop)
        result.run(RelayedNginx(programs, pool, 'allow { user = "myapp" }'))
    return result
