"""How soon a command starts with a database user of its own, and what a thousand such commands leave behind.

reaper_bench.py adds the start and stop of a program whose secret the agent has already.
"""

import contextlib
import os
import shlex
import subprocess
import time
from typing import Any

import measure
import reaper_bench
import report
import restart_bench
from agent_bench import say
from cli import command
from daemons import base_env
from pool_fixture import PoolFixture
from programs import bao_program
from servers import wait_until

STARTS, RARE_STARTS, COMMANDS, AT_ONCE = 20, 3, 1000, 100
OURS, WRAPPER, FLOOR = "leasekeeper exec", "a shell around vault read", "Vault's response alone"
CLOCK = ["date", "+%s.%N"]
# It neither renews nor revokes the lease, which favours it.
SCRIPT = """login=$("$0" read -format=json "$1") && shift &&
    PGUSER=$(printf %s "$login" | jq -r .data.username) PGPASSWORD=$(printf %s "$login" | jq -r .data.password) exec "$@"
"""
SECRET = """listener "unix" {{ address = "@/agent.sock" }}
secret "admin" {{ path = "{}"  on_demand = true  allow {{ user = "@UID" }} }}
secret "fixed" {{ path = "{}"  allow {{ user = "@UID" }} }}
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
        pool.agent.configure(SECRET.format(pool.path, pool.write_static_secrets({"fixed": {"key": "value"}})["fixed"])).start()

    def settle(self) -> None:
        wait_until("every user to be dropped", lambda: not self.pool.users(), 120)
        measure.wait_until_idle([self.pool.agent.process.pid])

    def revoke_all(self) -> None:
        self.pool.vault.write(f"sys/leases/revoke-prefix/{self.pool.path}", {"sync": True})
        self.settle()

    def time_starts(self) -> None:
        """Each start finds Vault and the database idle."""
        pool = self.pool
        self.results.add("start", OURS, ms=start_ms(self.words, base_env()))
        self.settle()
        self.results.add("start", WRAPPER, ms=start_ms(["sh", "-c", SCRIPT, bao_program(), pool.path], self.env))
        self.revoke_all()
        self.results.add("start", FLOOR, ms=self.response_ms())
        self.revoke_all()

    def time_rare_start(self) -> None:
        """The agent requests no credentials on a connection that has been idle for two seconds, so both open a new one."""
        time.sleep(2)
        self.results.add("rare", OURS, ms=start_ms(self.words, base_env()))
        self.settle()
        self.results.add("rare", FLOOR, ms=float(self.curl("-w%{time_total}", "-o/dev/null", self.url(self.pool.path))) * 1e3)
        self.revoke_all()

    def time_burst(self) -> None:
        """The time ends with the last start, or with Vault's last response. No program exits before, so no revocation competes."""
        began = time.time()
        outputs = self.run_at_once(["sh", "-c", f"{shlex.join(CLOCK)}; read -r _ || :"])
        self.results.add("burst", OURS, ms=(max(map(float, outputs)) - began) * 1e3)
        self.settle()
        began = time.time()
        self.curl("--parallel", "--parallel-max", str(AT_ONCE), *[self.url(self.pool.path)] * AT_ONCE)
        self.results.add("burst", FLOOR, ms=(time.time() - began) * 1e3)
        self.revoke_all()

    def url(self, path: str) -> str:
        return f"{self.env['VAULT_ADDR']}/v1/{path}"

    def curl(self, *words: str) -> str:
        curl = ["curl", "--no-progress-meter", "-f", "--fail-early", "--cacert", self.env["VAULT_CACERT"], "-H@-"]
        return subprocess.check_output([*curl, *words], input=f"X-Vault-Token: {self.env['VAULT_TOKEN']}", env=base_env(), text=True)

    def response_ms(self) -> float:
        """The connection is open already, as the agent's is."""
        times = self.curl("-w%{time_total}\n", "-o/dev/null", self.url("sys/health"), "-o/dev/null", self.url(self.pool.path))
        return float(times.split()[1]) * 1e3

    def run_at_once(self, program: list[str]) -> list[bytes]:
        """Return each program's first line. Their input ends after all of those have arrived."""
        with contextlib.ExitStack() as stack:
            processes = [stack.enter_context(subprocess.Popen([*self.words, *program], env=base_env(), stdin=subprocess.PIPE,
                                                              stdout=subprocess.PIPE)) for _ in range(AT_ONCE)]
            outputs = [process.stdout.readline() for process in processes if process.stdout]
        for process in processes:
            if process.returncode != 0:
                raise subprocess.CalledProcessError(process.returncode, self.words)
        return outputs

    def run_commands(self, count: int) -> dict[str, float]:
        for _ in range(count // AT_ONCE):
            self.run_at_once(["true"])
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
                report.Limit(f"time to the start of {AT_ONCE} commands at once / Vault's responses", 1,
                             self.results.ratio("burst", OURS, FLOOR, "ms")),
                report.Goal("files left in the state", "0", self.growth["files"]),
                report.Goal("growth of the agent's heap, KiB", "<= 256", self.growth["kib"])]

    def text(self) -> str:
        table = report.comparison("median, ms", self.results, (OURS, WRAPPER, FLOOR), [
            ("One start", "start", "ms", 1), ("One start on a new connection to Vault", "rare", "ms", 1),
            (f"The last of {AT_ONCE} starts at once", "burst", "ms", 0)])
        return "\n\n".join([report.goals_table(self.targets()), table, reaper_bench.text(self.results),
                            f"With {AT_ONCE} commands at once, {self.per_second:.0f} run each second, and no user is left.\n"])


def bench(plan: Any, folder: str) -> Bench:
    with restart_bench.installed_servers("recovery") as (scratch, bao, postgresql):
        pool = PoolFixture(scratch, bao, postgresql)
        try:
            result = Bench(pool, bao)
            say("commands: starts ...")
            for _ in range(plan.rounds * (1 if plan.quick else STARTS)):
                result.time_starts()
            for _ in range(plan.rounds * (1 if plan.quick else RARE_STARTS)):
                result.time_rare_start()
            say("commands: the reaper ...")
            reaper_bench.run(plan, folder, pool.socket, result.results)
            say("commands: bursts ...")
            for _ in range(plan.rounds):
                result.time_burst()
            say("commands: leftovers ...")
            result.count_leftovers(AT_ONCE if plan.quick else COMMANDS)
        finally:
            pool.stop()
    return result
