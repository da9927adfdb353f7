"""Runs leasekeeperd on one template or configuration, under a memory cap, and measures the CPU time that it uses."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from daemons import Agent, bin_dir, token_file

MIB = 1 << 20


@dataclass
class Result:
    code: int
    log: str
    cpu_seconds: float


def is_sanitized() -> bool:
    return b"__asan_init" in Path(bin_dir(), "leasekeeperd").read_bytes()


class OneShot:
    """An agent that logs in with a token file."""

    def __init__(self, scratch: Any, vault: Any) -> None:
        self.agent = Agent(scratch, vault.address, vault.ca_file, login=token_file(vault.token))
        self.dir, self.env, self.head = self.agent.dir, self.agent.env, self.agent.config_text()
        self.output = self.dir / "output"
        self.env.update(PATH=os.environ["PATH"], STAGE="prod")

    def configure(self, template: str | bytes, keys: str = "", top: str = "") -> None:
        (self.dir / "template").write_bytes(template.encode() if isinstance(template, str) else template)
        self.agent.configure(f'{top}\ntemplate {{ source = "@/template" destination = "@/output" perms = "0600" {keys} }}')

    def run(self, flag: str, cap_mib: int | None = 256) -> Result:
        # AddressSanitizer reserves terabytes of address space, so a sanitized build runs without the cap.
        cap = [f"--as={cap_mib * MIB}"] if cap_mib and not is_sanitized() else []
        self.agent.before = ["env", "-C", str(self.dir), "timeout", "-sKILL", "120", "prlimit", "--cpu=20", *cap]
        process = self.agent.launch(flag).process.popen
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        return Result(process.returncode, self.agent.log(), usage.ru_utime + usage.ru_stime)

    def render(self, template: str | bytes, keys: str = "", cap_mib: int | None = 256) -> Result:
        self.configure(template, keys, "template_config { exit_on_retry_failure = true }")
        return self.run("-exit-after-auth", cap_mib)

    def check(self, template: str | bytes, keys: str = "") -> Result:
        self.configure(template, keys)
        return self.run("-check")

    def check_config(self, text: bytes) -> Result:
        (self.dir / "agent.hcl").write_bytes(text)
        return self.run("-check")
