"""The start of 130 templates that each get a certificate from the same PKI role, beside `bao agent` or `vault agent`.

It also measures what a change of a trust bundle costs an agent with 3,000 certificates, and compares that agent's restart
with the previous release's.
"""

import os
import time
from pathlib import Path
from typing import Any

import agent_bench
import measure
import previous
import report
import template_bench
from agent_bench import OURS, THEIRS, Job, say
from daemons import bin_dir
from servers import Failed, wait_until

JOB = Job("130 templates that share one PKI role", 130, 0)
ISSUE_PATH = "pki/issue/web"
INTERMEDIATES = ("east", "west")
QUIET_SECONDS = 3
PREVIOUS = f"{OURS} {previous.VERSION}"


class Certificates(template_bench.Candidate):
    def head(self) -> str:
        return ""

    def block(self, name: str, _path: str) -> str:
        body = f"{{{{ with secret `{ISSUE_PATH}` `common_name={name}.example` }}}}{{{{ .Data.certificate }}}}{{{{ end }}}}"
        return f'template {{\n destination = "{self.out}/{name}"\n perms = "0600"\n contents = "{body}"\n}}'

    def files(self) -> list[Path]:
        return [Path(self.out, name) for name, _ in self.job.secrets()]

    def published(self) -> bool:
        return super().published() and all(path.exists() for path in self.files())  # A temporary file does not count.

    def run(self) -> Any:
        figures = self.start()
        if figures["start_s"] and len({path.read_text() for path in self.files()}) != self.job.count:
            raise Failed(f"{self.process.name} did not write a different certificate to each file")
        return figures


class Ours(Certificates, template_bench.Ours):
    pass


class Theirs(Certificates, template_bench.Theirs):
    pass


class BundleChange(agent_bench.OursOnSocket):
    """The certificates come from two intermediate CAs in turn, and a bundle of eight roots, theirs among them, gains another."""

    def head(self) -> str:
        keys = f'path = "roots/issuers"  format = "ca-bundle"  refresh = "24h"  file "{self.out}/trust" {{}}'
        return f'{super().head()}secret "trust" {{ {keys} }}'

    def block(self, name: str, _path: str) -> str:
        """Regular lookups are off, because the agent would never be idle, and the status shows one like an unfinished check."""
        keys = f'path = "{INTERMEDIATES[int(name[1:]) % 2]}/sign/web"  common_name = "{name}.example"  verify = "0"'
        return f'certificate "{name}" {{ {keys}  allow {{ user = "{os.geteuid()}" }} }}'

    def add_root(self, name: str) -> None:
        self.ground.bao.vault().write("roots/root/generate/internal", {"common_name": name, "key_type": "ec"})

    def prepare(self) -> None:
        vault = self.ground.bao.vault()
        for mount in ("roots", *INTERMEDIATES):
            vault.write(f"sys/mounts/{mount}", {"type": "pki"})
        for number in range(8):
            self.add_root(f"root-{number}")
        for mount in INTERMEDIATES:
            csr = vault.write(f"{mount}/intermediate/generate/internal", {"common_name": mount, "key_type": "ec"})["data"]["csr"]
            signed = vault.write("roots/root/sign-intermediate", {"csr": csr, "ttl": "48h", "format": "pem_bundle"})["data"]
            vault.write(f"{mount}/intermediate/set-signed", {"certificate": signed["certificate"]})
            vault.write(f"{mount}/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "24h", "no_store": True})
        policy = 'path "+/sign/web" { capabilities = ["update"] } path "roots/*" { capabilities = ["read", "list"] }'
        vault.write("sys/policies/acl/bench", {"policy": policy})
        if not self.start()["start_s"]:
            raise Failed(f"the agent did not get {self.job.count} certificates")
        wait_until("the checks of the issuers", self.has_checked_issuers, agent_bench.PATIENCE_SECONDS)

    def restart(self, program: str) -> dict[str, float]:
        """Return the CPU time of a start from the saved state: until it is ready, and until it has checked the certificates."""
        versions = self.agent.versions()
        self.stop()
        self.agent.program = self.ground.scratch.program(program, self.agent.uid)
        ready_seconds = self.start()["start_cpu_s"]
        # Polling the status would cost the agent more than the restart does.
        seconds = -1.0
        while measure.cpu_seconds([self.process.pid]) - seconds > 0.001:
            seconds = measure.cpu_seconds([self.process.pid])
            time.sleep(QUIET_SECONDS)
        if changed := self.agent.versions().items() ^ versions.items():
            raise Failed(f"{program} did not restore every version: {sorted(changed)[:10]}")
        if not self.has_checked_issuers():
            raise Failed(f"{program} became idle without having checked every certificate")
        return {"ready_cpu_s": ready_seconds, "cpu_s": seconds}

    def has_checked_issuers(self) -> bool:
        return all(secret["next_action"] != "look-up" for secret in self.agent.status()["secrets"])

    def change(self, number: int) -> float:
        """Return the CPU time from the request until the agent is idle again."""
        file, pids = Path(self.out, "trust"), [self.process.pid]
        self.add_root(f"new-root-{number}")
        measure.wait_until_idle(pids)
        roots, before = file.read_text(), measure.cpu_seconds(pids)
        response = self.agent.ask("POST", "rotate/trust")
        if response.status != 202:
            raise Failed(f"rotate: {response.status} {response.text}")
        wait_until("the new bundle", lambda: file.read_text() != roots)
        measure.wait_until_idle(pids)
        return measure.cpu_seconds(pids) - before


class Bench(agent_bench.Bench):
    kinds = ((OURS, Ours), (THEIRS, Theirs))

    def __init__(self, plan: Any, folder: str):
        super().__init__(plan, folder)
        self.folder = folder

    def run(self) -> None:
        self.jobs = [JOB]
        self.ground = agent_bench.Ground(0, 0)
        try:
            vault = self.ground.bao.vault()
            vault.write("pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "24h"})
            vault.write("sys/policies/acl/bench", {"policy": f'path "{ISSUE_PATH}" {{ capabilities = ["update"] }}'})
            self.versions, self.noise = self.ground.versions(), measure.noise()
            for number in range(self.plan.rounds):
                say(f"round {number + 1} ...")
                for who, kind in self.kinds[::-1] if number % 2 else self.kinds:
                    self.one(JOB, who, kind)
            self.change_bundle()
        finally:
            self.ground.stop()

    def change_bundle(self) -> None:
        count = 100 if self.plan.quick else 3000
        self.bundle_job = job = Job(f"a change of a trust bundle with {count:,} certificates", count, 0)
        say(f"{job.label} ...")
        candidate = BundleChange(self.ground, job, self.number + 1)
        try:
            candidate.prepare()
            for number in range(self.plan.rounds):
                self.results.add(job.label, OURS, cpu_s=candidate.change(number))
            self.compare_restarts(candidate)
        finally:
            candidate.stop()

    def compare_restarts(self, candidate: BundleChange) -> None:
        self.restart_label = f"a restart with {candidate.job.count:,} certificates"
        config = candidate.agent.dir / "agent.hcl"  # At the default rate, each restart's checks would take minutes.
        config.write_text(config.read_text().replace("vault {", "vault {\n  rate_limit = 0"))
        programs = [(OURS, os.path.join(bin_dir(), OURS)), (PREVIOUS, previous.program(OURS, self.folder))]
        for number in range(self.plan.rounds):
            for who, program in programs[::-1] if number % 2 else programs:
                say(f"{who}: {self.restart_label} ...")
                self.results.add(self.restart_label, who, **candidate.restart(program))

    def targets(self) -> list[report.Goal]:
        return [report.Goal(f"{JOB.label}: start, of {THEIRS}'s", "<= 0.5", self.results.ratio(JOB.label, OURS, THEIRS, "start_s")),
                report.Goal(f"{self.bundle_job.label}: CPU s", "<= 0.5", self.results.value(self.bundle_job.label, OURS, "cpu_s")),
                *(report.Goal(f"{self.restart_label}: {title}, of {previous.VERSION}'s", previous.NO_WORSE,
                              self.results.ratio(self.restart_label, OURS, PREVIOUS, what))
                  for title, what in (("CPU until ready", "ready_cpu_s"), ("CPU with the checks", "cpu_s")))]

    def text(self) -> str:
        columns = (("start, s", "start_s", 2), ("its CPU, s", "start_cpu_s", 2))
        table = report.table(["templates: agent", *(title for title, _, _ in columns)], self.rows(columns))
        return "\n\n".join([report.goals_table(self.targets()), table, self.remarks()]) + "\n"


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    done.run()
    return done
