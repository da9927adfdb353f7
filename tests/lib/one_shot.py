"""Runs leasekeeperd on one template or configuration, under a memory cap, and measures the CPU time that it uses."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from daemons import base_env, bin_dir

MIB = 1 << 20


@dataclass
class Result:
    code: int
    log: str
    cpu_seconds: float


def is_sanitized() -> bool:
    return b"__asan_init" in Path(bin_dir(), "leasekeeperd").read_bytes()


class OneShot:
    """A directory with a configuration that logs in with a token file."""

    def __init__(self, directory: str, address: str, ca_file: str, token: str) -> None:
        self.dir = Path(directory)
        self.output = self.dir / "output"
        self.env = {**base_env(), "PATH": os.environ["PATH"], "STAGE": "prod"}
        (self.dir / "token").touch(0o600)
        (self.dir / "token").write_text(token)
        self.head = (f'vault {{ address = "{address}" ca_cert = "{ca_file}" }}\n'
                     f'auto_auth {{ method "token_file" {{ config {{ token_file_path = "{self.dir}/token" }} }} }}\n'
                     f'state_dir = "{self.dir}/state"\n')

    def configure(self, template: str | bytes, keys: str = "", top: str = "") -> None:
        (self.dir / "template").write_bytes(template.encode() if isinstance(template, str) else template)
        (self.dir / "agent.hcl").write_text(
            f'{self.head}{top}\ntemplate {{ source = "{self.dir}/template" destination = "{self.output}" perms = "0600" {keys} }}\n')

    def command(self, *flags: str) -> list[str]:
        return [os.path.join(bin_dir(), "leasekeeperd"), "-config", str(self.dir / "agent.hcl"), *flags]

    def run(self, flag: str, cap_mib: int | None = 256) -> Result:
        # AddressSanitizer reserves terabytes of address space, so a sanitized build runs without the cap.
        cap = [f"--as={cap_mib * MIB}"] if cap_mib and not is_sanitized() else []
        command = ["timeout", "-sKILL", "120", "prlimit", "--cpu=20", *cap, *self.command(flag)]
        with open(self.dir / "log", "wb") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.env, cwd=self.dir)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        return Result(process.returncode, (self.dir / "log").read_text(errors="replace"), usage.ru_utime + usage.ru_stime)

    def render(self, template: str | bytes, keys: str = "", cap_mib: int | None = 256) -> Result:
        self.configure(template, keys, "template_config { exit_on_retry_failure = true }")
        return self.run("-exit-after-auth", cap_mib)

    def check(self, template: str | bytes, keys: str = "") -> Result:
        self.configure(template, keys)
        return self.run("-check")

    def check_config(self, text: bytes) -> Result:
        (self.dir / "agent.hcl").write_bytes(text)
        return self.run("-check")
