"""The API proxy beside `vault proxy` or `bao proxy` and bare_proxy.c: cost, throughput, large bodies, faults and memory."""

import contextlib
import http.client
import json
import os
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import ceilings
import measure
import provision
import report
import rounds
from agent_bench import POLICY, Candidate, Ground, Job, say
from daemons import UnixConnection, ask
import proxy as relays
from programs import is_vault, reference_agent
from servers import Failed, Process, free_port

OURS, THEIRS = "leasekeeperd proxy", reference_agent().replace("agent", "proxy")
BARE = "bare_proxy.c"
FIXED_LIMIT = "max_requests = 256"  # This is the default, but setting it turns off the limit on the busiest mount.
FIXED = f"{OURS}, {FIXED_LIMIT}"
CONNECTIONS = 8
DELAY_MS = 20
THROUGHPUT_GOALS = {64: ">= 1.2", 256: ">= 1.0"}  # by the number of clients
CLIENTS = {OURS: (64, 256), THEIRS: (64, 256), FIXED: (256,)}
SLOW_MS, CHUNKED_BODIES = 500, 32
CHUNKED = f"{CHUNKED_BODIES} chunked bodies of 200 KB"
SILENT, SILENT_REQUESTS, HANG_SECONDS = "one silent connection", 60, 10
ENCRYPT, CACHED = "transit/encrypt", "cached lease"
REQUESTS = {ENCRYPT: ("--path", "/v1/transit/encrypt/key", "--post", "--body", '{"plaintext":"c2l4dGVlbiBieXRlcyBsb25n"}'),
            CACHED: ("--path", "/v1/database/creds/r0")}


def batch(items: int, size: int) -> bytes:
    return json.dumps({"batch_input": [{"plaintext": "A" * size}] * items}).encode()


def encrypt(connection: http.client.HTTPConnection, body: bytes, is_chunked: bool) -> bool:
    """Return whether it succeeded."""
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("POST", REQUESTS[ENCRYPT][1], iter([body]) if is_chunked else body)
        response = connection.getresponse()
        return bool(response.read()) and response.status == 200
    return False


def count_hung_requests(relay: relays.Proxy, socket: str) -> int:
    """Silence the connection that carries the next request, without closing it, and send 20 requests a second."""
    body, once = batch(1, 20), ["hang"]

    def hangs(number: int) -> bool:
        time.sleep(number / 20)
        began = time.monotonic()
        if encrypt(UnixConnection(socket, HANG_SECONDS), body, False):
            return False
        if time.monotonic() - began < HANG_SECONDS:
            raise Failed("a request failed instead of hanging")
        return True

    relay.way = relays.Way(watch=lambda direction, _: once.pop() if once and direction == relays.UP else None)
    with ThreadPoolExecutor(SILENT_REQUESTS) as pool:
        return sum(pool.map(hangs, range(SILENT_REQUESTS)))


class Proxy(Candidate):  # type: ignore[misc]
    mode, log_level = "proxy", "info"
    has_stock_openssl = False  # No start is timed here, so the host's configuration applies, as it does to bare_proxy.c.

    def __init__(self, ground: Ground, who: str, address: str, more: str):
        self.program, self.more = ground.bao.program if who == THEIRS else "", more
        super().__init__(ground, Job("proxy", 0, 0), 0, address)
        self.launch()

    def head(self) -> str:
        return f"""
cache {{ }}
api_proxy {{ use_auto_auth_token = "force" }}
listener "unix" {{ address = "{self.socket}"  tls_disable = true  socket_mode = "0666" }}
{self.more}
"""

    def has_lease(self) -> bool:
        try:
            return bool(ask(UnixConnection(self.socket, 30), "GET", REQUESTS[CACHED][1]).status == 200)
        except (OSError, http.client.HTTPException):
            return False


class Bench:
    def __init__(self, plan: Any, folder: str):
        self.plan, self.results = plan, measure.Results()
        self.deadline = time.monotonic() + plan.part_limit_seconds
        self.few_rounds = min(plan.rounds, 3)
        self.versions: dict[str, str] = {}
        self.tools = ceilings.Tools(os.path.join(folder, "tools"))
        self.calls = measure.SystemCalls(folder)

    def run(self) -> None:
        self.tools.build()
        self.ground = Ground(0, 1)
        try:
            vault = self.ground.bao.vault()
            provision.mount(vault, "transit", "transit")
            vault.write("transit/keys/key")
            vault.write("sys/policies/acl/bench", {"policy": POLICY + ' path "transit/encrypt/key" { capabilities = ["update"] }'})
            if is_vault():
                vault.call("DELETE", "sys/audit/file")  # The server's CPU time limits both proxies, and the audit log adds to it.
            self.versions = self.ground.versions()
            self.measure_cost()
            self.measure_chunked_bodies()
            self.measure_silent_connection()
            self.measure_memory()
            self.measure_throughput()  # This comes last, because it uses the remaining time.
        finally:
            self.ground.stop()

    @contextlib.contextmanager
    def proxy(self, who: str, address: str = "", more: str = "") -> Iterator[Proxy]:
        proxy = Proxy(self.ground, who, address, f"limits {{ {FIXED_LIMIT} }}" if who == FIXED else more)
        try:
            proxy.process.wait_for("the first lease", proxy.has_lease, 120)
            os.chmod(proxy.socket, 0o666)  # The reference does not apply socket_mode alone.
            yield proxy
        finally:
            proxy.stop()

    @contextlib.contextmanager
    def tool(self, program: str, *arguments: object) -> Iterator[Process]:
        name = os.path.basename(program)
        process = Process(name, ["setpriv", "--pdeathsig", "KILL", program, *map(str, arguments)],
                          f"{self.ground.scratch.root}/{name}.log", self.ground.bare_environment())
        try:
            process.wait_for("its socket", lambda: "listening" in process.log_text())
            yield process
        finally:
            process.stop()

    def load(self, socket: str, cell: str, clients: int, *options: object, counter: Sequence[str] = ()) -> dict[str, float]:
        """The clients run as an application's user, because root is exempt from some of the agent's limits."""
        scratch, ids = self.ground.scratch, self.ground.scratch.ids
        return measure.load(scratch.program(self.tools.load, ids.app), "--unix", socket, *REQUESTS[cell], "--connections", clients,
                            *options, before=[*counter, *ids.prefix(ids.app)])

    def send(self, cell: str, process: Process, socket: str, counts_calls: bool = False) -> dict[str, float]:
        """Send requests for a second. The rounds are short, so that all programs meet the machine in the same condition."""
        pids = measure.family(process.pid)
        cost = measure.Cost(app=pids)
        done = self.load(socket, cell, CONNECTIONS, "--seconds", 1, counter=self.calls.command(pids) if counts_calls else ())
        if done["bad_status"] or done["errors"]:
            raise Failed(f"{process.name} failed {done['bad_status'] + done['errors']} requests for {cell}:\n{process.tail()}")
        return {"calls": self.calls.read() / done["requests"]} if counts_calls else {**done, **cost.per(done["requests"])}

    def measure_cost(self) -> None:
        say("the cost of a request ...")
        socket, url = f"{self.ground.scratch.top}/bare.sock", self.ground.bao.address + REQUESTS[ENCRYPT][1]
        with self.proxy(OURS) as ours, self.proxy(THEIRS) as theirs, self.tool(self.tools.bare_proxy, socket, url) as bare:
            self.ground.scratch.ids.give(socket, self.ground.scratch.ids.app, 0o600)
            servers = {OURS: (ours.process, ours.socket), BARE: (bare, socket), THEIRS: (theirs.process, theirs.socket)}
            for server in servers.values():
                self.send(ENCRYPT, *server)  # This opens the connections to Vault.
            for who in list(servers) * 2 * self.plan.rounds:
                self.results.add(ENCRYPT, who, **self.send(ENCRYPT, *servers[who]))
            if self.calls.are_countable:
                for who in list(servers) * self.few_rounds:
                    self.results.add(ENCRYPT, who, **self.send(ENCRYPT, *servers[who], counts_calls=True))
            for who, proxy in [(OURS, ours), (THEIRS, theirs)] * self.few_rounds:
                self.results.add(CACHED, who, **self.send(CACHED, *servers[who]), **proxy.footprint())

    def measure_throughput(self) -> None:
        port, warm_up = free_port(), 2 * self.plan.seconds  # A proxy may first need a TLS handshake for each client.
        with self.tool(self.tools.delay, port, self.ground.bao.port, DELAY_MS):
            for number in rounds.until_precise(self.plan.rounds, self.deadline, self.ratios):
                say(f"round {number + 1} with the server {DELAY_MS} ms away ...")
                for who in reversed(CLIENTS) if number % 2 else CLIENTS:
                    with self.proxy(who, f"https://127.0.0.1:{port}") as proxy:
                        for clients in CLIENTS[who]:
                            done = self.load(proxy.socket, ENCRYPT, clients, "--warm", warm_up,
                                             "--seconds", warm_up + self.plan.long_seconds)
                            self.results.add(f"{clients} clients", who, **done, **proxy.footprint())

    def ratios(self) -> list[rounds.Ratios]:
        return [rounds.Ratios(f"{clients} clients, {title}", self.results.ratios(f"{clients} clients", OURS, THEIRS, what))
                for title, what in (("requests/s", "good_per_second"), ("p99", "p99_us")) for clients in THROUGHPUT_GOALS]

    def measure_chunked_bodies(self) -> None:
        say(f"{CHUNKED} ...")
        port, body = free_port(), batch(1, 200_000)
        with self.tool(self.tools.delay, port, self.ground.bao.port, SLOW_MS), ThreadPoolExecutor(CHUNKED_BODIES) as pool:
            for who in (OURS, THEIRS):
                with self.proxy(who, f"https://127.0.0.1:{port}") as proxy:
                    self.load(proxy.socket, ENCRYPT, CHUNKED_BODIES, "--seconds", 5)  # The relay also delays TLS handshakes.
                    for _ in range(self.few_rounds):
                        connections = [UnixConnection(proxy.socket, 120) for _ in range(CHUNKED_BODIES)]
                        began = time.monotonic()
                        if not all(pool.map(lambda connection: encrypt(connection, body, True), connections)):
                            raise Failed(f"{who} failed a chunked request:\n{proxy.process.tail()}")
                        self.results.add(CHUNKED, who, seconds=time.monotonic() - began)

    def measure_silent_connection(self) -> None:
        say(f"{SILENT} ...")
        for who in [OURS, THEIRS] * self.few_rounds:
            relay = relays.Proxy(("127.0.0.1", self.ground.bao.port))
            with relay, self.proxy(who, f"https://127.0.0.1:{relay.port}") as proxy:
                self.send(ENCRYPT, proxy.process, proxy.socket)
                measure.wait_until_idle([proxy.process.pid])
                self.results.add(SILENT, who, hung=count_hung_requests(relay, proxy.socket))
                relay.reset()

    def measure_memory(self) -> None:
        """The kernel's buffers are sampled. They count against a container's limit, but are not part of the RSS."""
        say("memory with 1,000 clients on TCP ...")
        port, sockets_mb = free_port(), 0.0
        bodies = [batch(40, 200_000)] * 8 + [batch(1, 300_000)] * 240 + [batch(1, 20_000)] * 752
        everybody = threading.Barrier(len(bodies))

        def send(number: int) -> bool:
            everybody.wait(120)
            return encrypt(http.client.HTTPConnection("127.0.0.1", port, timeout=120), bodies[number], number % 2 == 0)

        listener = f'listener "tcp" {{ address = "127.0.0.1:{port}"  tls_disable = true }}'
        with self.proxy(OURS, more=listener) as proxy, ThreadPoolExecutor(len(bodies)) as pool:
            sent = [pool.submit(send, number) for number in range(len(bodies))]
            while not all(request.done() for request in sent):
                sockets_mb = max(sockets_mb, measure.socket_mb(f"sport = :{port} or dport = :{self.ground.bao.port}"))
                time.sleep(0.05)
            self.results.add("memory", OURS, sockets_mb=sockets_mb, failed=sum(not request.result() for request in sent),
                             **proxy.footprint())

    def failures(self, clients: int, who: str) -> int:
        return sum(run["bad_status"] + run["errors"] for run in self.results.runs[(f"{clients} clients", who)])

    def targets(self) -> list[Any]:
        ratio = self.results.ratio
        return [*(report.Goal(f"proxy: throughput at {DELAY_MS} ms with {clients} clients, of {THEIRS}'s", wanted,
                              ratio(f"{clients} clients", OURS, THEIRS, "good_per_second"))
                  for clients, wanted in THROUGHPUT_GOALS.items()),
                *(report.Goal(f"proxy: p99 at {DELAY_MS} ms with {clients} clients, of {THEIRS}'s", "<= 1.0",
                              ratio(f"{clients} clients", OURS, THEIRS, "p99_us")) for clients in THROUGHPUT_GOALS),
                report.Goal("proxy: requests refused or failed", "0", sum(self.failures(n, OURS) for n in THROUGHPUT_GOALS), 0),
                report.Goal(f"proxy: CPU for {ENCRYPT}, of {BARE}'s", "<= 1.3", ratio(ENCRYPT, OURS, BARE, "app_us")),
                report.Goal(f"proxy: time for {CHUNKED}, of {THEIRS}'s", "<= 1.5", ratio(CHUNKED, OURS, THEIRS, "seconds")),
                report.Goal(f"proxy: system calls, of {BARE}'s", "<= 1.15", ratio(ENCRYPT, OURS, BARE, "calls"))]

    def throughput_row(self, clients: int, who: str) -> list[str]:
        columns = (("good_per_second", 1, 0), ("p50_us", 1000, 0), ("p99_us", 1000, 0), ("peak_mb", 1, 1))
        values = (report.number(self.results.value(f"{clients} clients", who, what) / unit, digits) for what, unit, digits in columns)
        return [f"{clients}: {who}", *values, report.number(self.failures(clients, who))]

    def text(self) -> str:
        cost = report.comparison(f"{CONNECTIONS} clients", self.results, (OURS, THEIRS, BARE), [
            (f"CPU for `{ENCRYPT}`, µs", ENCRYPT, "app_us", 0), (f"System calls for `{ENCRYPT}`", ENCRYPT, "calls", 1),
            (f"CPU for a {CACHED}, µs", CACHED, "app_us", 1), (f"Reads of a {CACHED} per second", CACHED, "per_second", 0),
            ("Memory, MB", CACHED, "memory_mb", 1), ("Peak memory, MB", CACHED, "peak_mb", 1)])
        rows = [self.throughput_row(clients, who) for clients in THROUGHPUT_GOALS for who in CLIENTS if clients in CLIENTS[who]]
        throughput = report.table(["clients: proxy", "requests/s", "p50, ms", "p99, ms", "peak memory, MB", "failed"], rows)
        ratios = report.table([f"{OURS} / {THEIRS}", *rounds.HEAD], [each.row() for each in self.ratios()])
        chunked = report.comparison(f"server {SLOW_MS} ms away", self.results, (OURS, THEIRS), [
            (f"{CHUNKED}, s", CHUNKED, "seconds", 2)])
        silent = report.comparison(SILENT, self.results, (OURS, THEIRS), [
            (f"Requests that hang for {HANG_SECONDS} s, of {SILENT_REQUESTS}", SILENT, "hung", 0)])
        memory = report.comparison("1,000 clients on TCP", self.results, (OURS,), [
            ("Peak memory, MB", "memory", "peak_mb", 1), ("Peak of TCP buffers, MB", "memory", "sockets_mb", 1),
            ("Failed requests", "memory", "failed", 0)])
        return "\n\n".join([report.goals_table(self.targets()), cost, f"With the server {DELAY_MS} ms away:", throughput, ratios,
                            chunked, silent, memory, f"Versions: {self.versions}.{self.calls.remark}\n"])


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    done.run()
    return done
