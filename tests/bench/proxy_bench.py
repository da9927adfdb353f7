"""The API proxy beside `vault proxy` or `bao proxy`, on the same configuration: CPU for each request, and memory."""

import http.client
import os
from typing import Any

import ceilings
import measure
import provision
import report
from agent_bench import POLICY, Candidate, Ground, Job
from daemons import UnixConnection, ask
from programs import reference_agent
from servers import Failed

OURS, THEIRS = "leasekeeperd proxy", reference_agent().replace("agent", "proxy")
CONNECTIONS = 8
ENCRYPT, CACHED = "transit/encrypt", "cached lease"
REQUESTS = {ENCRYPT: ("--path", "/v1/transit/encrypt/key", "--post", "--body", '{"plaintext":"c2l4dGVlbiBieXRlcyBsb25n"}'),
            CACHED: ("--path", "/v1/database/creds/r0")}


class Proxy(Candidate):  # type: ignore[misc]
    mode, log_level = "proxy", "info"

    def __init__(self, ground: Ground, number: int, program: str):
        self.program = program
        super().__init__(ground, Job("proxy", 0, 0), number)
        self.launch()

    def head(self) -> str:
        return f"""
cache {{ }}
api_proxy {{ use_auto_auth_token = "force" }}
listener "unix" {{ address = "{self.socket}"  tls_disable = true  socket_mode = "0666" }}
"""

    def has_lease(self) -> bool:
        try:
            return bool(ask(UnixConnection(self.socket, 30), "GET", REQUESTS[CACHED][1]).status == 200)
        except (OSError, http.client.HTTPException):
            return False


class Bench:
    def __init__(self, plan: Any, folder: str):
        self.plan, self.results = plan, measure.Results()
        self.versions: dict[str, str] = {}
        self.tools = ceilings.Tools(os.path.join(folder, "tools"))

    def run(self) -> None:
        self.tools.build()
        ground = Ground(0, 1)
        try:
            vault = ground.bao.vault()
            provision.mount(vault, "transit", "transit")
            vault.write("transit/keys/key")
            vault.write("sys/policies/acl/bench", {"policy": POLICY + ' path "transit/encrypt/key" { capabilities = ["update"] }'})
            self.versions[ground.bao.title] = vault.read("sys/health")["version"]
            for number, who in enumerate([OURS, THEIRS] * self.plan.rounds):
                proxy = Proxy(ground, number, "" if who == OURS else ground.bao.program)
                try:
                    self.measure(proxy, who)
                finally:
                    proxy.stop()
        finally:
            ground.stop()

    def measure(self, proxy: Proxy, who: str) -> None:
        proxy.process.wait_for("the first lease", proxy.has_lease, 120)
        pids = measure.family(proxy.process.pid)
        for cell, words in REQUESTS.items():
            cost = measure.Cost(app=pids)
            done = measure.load(self.tools.load, "--unix", proxy.socket, *words,
                                "--connections", CONNECTIONS, "--seconds", self.plan.seconds)
            if done["bad_status"] or done["errors"]:
                raise Failed(f"{who} failed {done['bad_status'] + done['errors']} requests for {cell}")
            self.results.add(cell, who, **done, **cost.per(done["requests"]))
        self.results.add("memory", who, rss_mb=measure.mb(measure.memory_kib(pids)["Rss"]))

    def ratio(self, cell: str, what: str) -> float:
        return float(self.results.value(cell, OURS, what) / self.results.value(cell, THEIRS, what))

    def targets(self) -> list[Any]:
        return [report.Goal(f"proxy: CPU for {ENCRYPT}, of {THEIRS}'s", "<= 0.2", self.ratio(ENCRYPT, "app_us"), 3),
                report.Goal(f"proxy: CPU for a {CACHED}, of {THEIRS}'s", "<= 0.1", self.ratio(CACHED, "app_us"), 3),
                report.Goal(f"proxy: RSS after both, of {THEIRS}'s", "<= 0.05", self.ratio("memory", "rss_mb"), 3)]

    def text(self) -> str:
        figures = [*((f"{cell}: {title}", cell, what, digits) for cell in REQUESTS
                     for title, what, digits in (("requests/s", "per_second", 0), ("CPU us each", "app_us", 1))),
                   ("RSS MB after both", "memory", "rss_mb", 1)]
        rows = [[title, *(report.number(self.results.value(cell, who, what), digits) for who in (OURS, THEIRS))]
                for title, cell, what, digits in figures]
        return (f"{report.goals_table(self.targets())}\n\n{report.table([f'{CONNECTIONS} connections', OURS, THEIRS], rows)}\n\n"
                f"Medians of {self.plan.rounds} rounds. Versions: {self.versions}.\n")


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    done.run()
    return done
