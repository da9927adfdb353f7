"""How soon a command starts with a database user of its own, and what a thousand such commands leave behind."""

import os
import subprocess
import time
from typing import Any

import measure
import report
import restart_bench
from agent_bench import say
from cli import command
from daemons import base_env
from pool_fixture import PoolFixture
from programs import bao_program
from servers import wait_until

STARTS, COMMANDS, AT_ONCE = 20, 1000, 100
OURS, WRAPPER, FLOOR = "leasekeeper exec", "a shell around vault read", "Vault's response alone"
CLOCK = ["date", "+%s.%N"]
# It neither renews nor revokes the lease, which favours it.
SCRIPT = """login=$("$0" read -format=json "$1") && shift &&
    PGUSER=$(printf %s "$login" | jq -r .data.username) PGPASSWORD=$(printf %s "$login" | jq -r .data.password) exec "$@"
"""
SECRET = """listener "unix" {{ address = "@/agent.sock" }}
secret "admin" {{ path = "{}"  on_demand = true  allow {{ user = "@UID" }} }}
"""


def start_ms(words: list[str], env: dict[str, str]) -> float:
    began = time.time()
    return (float(subprocess.check_output([*words, *CLOCK], env=env)) - began) * 1e3


class Bench:
    def __init__(self, pool: PoolFixture, bao: Any) -> None:
        self.pool, self.results = pool, measure.Results()
        self.versions = {bao.title: pool.vault.read("sys/health")["version"]}
        self.env = {**base_env(), "VAULT_ADDR": bao.address, "VAULT_CACERT": bao.ca_file, "VAULT_TOKEN": pool.vault.token}
        self.words = command(pool.socket, "exec", "-env", "PGUSER=admin.username", "-env", "PGPASSWORD=admin.password", "--")
        pool.agent.configure(SECRET.format(pool.path)).start()

    def settle(self) -> None:
        wait_until("every user to be dropped", lambda: not self.pool.users(), 120)
        measure.wait_until_idle([self.pool.agent.process.pid])

    def time_starts(self) -> None:
        """Each start finds Vault and the database idle."""
        pool = self.pool
        self.results.add("start", OURS, ms=start_ms(self.words, base_env()))
        self.settle()
        self.results.add("start", WRAPPER, ms=start_ms(["sh", "-c", SCRIPT, bao_program(), pool.path], self.env))
        pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
        self.settle()
        self.results.add("start", FLOOR, ms=self.response_ms())
        pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
        self.settle()

    def response_ms(self) -> float:
        """The connection is open already, as the agent's is."""
        url = f"{self.env['VAULT_ADDR']}/v1/"
        words = ["curl", "-sf", "--cacert", self.env["VAULT_CACERT"], "-H@-", "-w%{time_total}\n", "-o/dev/null", f"{url}sys/health",
                 "-o/dev/null", f"{url}{self.pool.path}"]
        times = subprocess.check_output(words, input=f"X-Vault-Token: {self.env['VAULT_TOKEN']}", env=base_env(), text=True)
        return float(times.split()[1]) * 1e3

    def run_commands(self, count: int) -> dict[str, float]:
        for _ in range(count // AT_ONCE):
            for process in [subprocess.Popen([*self.words, "true"], env=base_env()) for _ in range(AT_ONCE)]:
                if process.wait(300) != 0:
                    raise subprocess.CalledProcessError(process.returncode, self.words)
        self.settle()
        agent = self.pool.agent
        return {"files": sum(len(names) for _, _, names in os.walk(agent.state)),
                "kib": measure.status_kib([agent.process.pid], "RssAnon")}

    def count_leftovers(self, count: int) -> None:
        """The first run lets the heap reach the size that so many commands at once need."""
        before, began = self.run_commands(count), time.monotonic()
        after = self.run_commands(count)
        self.per_second = count / (time.monotonic() - began)
        self.growth = {key: after[key] - before[key] for key in after}

    def ms(self, who: str) -> float:
        return float(self.results.value("start", who, "ms"))

    def targets(self) -> list[report.Goal]:
        return [report.Goal("time to the program's start, of the wrapper's", "<= 0.1", self.ms(OURS) / self.ms(WRAPPER), 2),
                report.Goal("time to the program's start beyond Vault's response, ms", "<= 5", self.ms(OURS) - self.ms(FLOOR), 1),
                report.Goal("files left in the state", "0", self.growth["files"]),
                report.Goal("growth of the agent's heap, KiB", "<= 256", self.growth["kib"])]

    def text(self) -> str:
        rows = [[who, report.number(self.ms(who), 1)] for who in (OURS, WRAPPER, FLOOR)]
        return "\n\n".join([report.goals_table(self.targets()), report.table(["start under", "median, ms"], rows),
                            f"With {AT_ONCE} commands at once, {self.per_second:.0f} run each second, and no user is left.\n"])


def bench(plan: Any, _folder: str) -> Bench:
    with restart_bench.installed_servers("recovery") as (scratch, bao, postgresql):
        pool = PoolFixture(scratch, bao, postgresql)
        try:
            result = Bench(pool, bao)
            say("commands: starts ...")
            for _ in range(plan.rounds * (1 if plan.quick else STARTS)):
                result.time_starts()
            say("commands: leftovers ...")
            result.count_leftovers(AT_ONCE if plan.quick else COMMANDS)
        finally:
            pool.stop()
    return result
