"""Runs leasekeeperd from a configuration text, as the calling user, in a directory of its own."""

import itertools
import os
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[2]

import daemons
import servers

_numbers = itertools.count(1)


class PlainAgent:
    """In a configuration text, "@/" stands for the agent's directory and "@UID" for the calling user."""

    def __init__(self, scratch: Any, address: str, ca_file: str = "", role_id: str = "role", secret_id: str = "secret"):
        self.dir = Path(scratch.folder(f"plain{next(_numbers)}", os.geteuid(), 0o700))
        self.state = self.dir / "state"
        self.config = self.dir / "agent.hcl"
        self.program = os.path.join(daemons.bin_dir(), "leasekeeperd")
        self.prefix = ["setpriv", "--pdeathsig", "KILL"]
        self.process: Any = None
        servers.write_private(self.dir / "role-id", role_id)
        servers.write_private(self.dir / "secret-id", secret_id)
        self.vault_keys = f'address = "{address}"\n' + (f'ca_cert = "{ca_file}"\n' if ca_file else "")

    def configure(self, text: str, state_dir: bool = True) -> "PlainAgent":
        head = f"""
            vault {{
              {self.vault_keys}
            }}
            auto_auth {{
              method "approle" {{
                config {{
                  role_id_file_path = "@/role-id"
                  secret_id_file_path = "@/secret-id"
                  remove_secret_id_file_after_reading = false
                }}
              }}
            }}
        """
        text = head + ('state_dir = "@/state"\n' if state_dir else "") + text
        self.config.write_text(text.replace("@/", f"{self.dir}/").replace("@UID", str(os.geteuid())) + "\n")
        return self

    def launch(self, *flags: str, env: dict[str, str] | None = None) -> "PlainAgent":
        log = self.dir / "log"
        log.write_text("")
        command = [*self.prefix, self.program, "-config", str(self.config), *flags]
        self.process = servers.Process("leasekeeperd", command, str(log), {**daemons.base_env(), **(env or {})})
        return self

    def start(self, env: dict[str, str] | None = None) -> "PlainAgent":
        self.launch(env=env).wait_log("ready: ")
        return self

    def run(self, *flags: str, env: dict[str, str] | None = None) -> int:
        """Run the agent until it exits by itself, and return its exit code."""
        return self.launch(*flags, env=env).wait()

    def wait(self) -> int:
        servers.wait_until("the agent to exit", lambda: not self.process.running(), 40)
        return int(self.process.popen.returncode)

    def stop(self) -> int | None:
        return self.process.stop() if self.process else None

    def log(self) -> str:
        return str(self.process.log_text())

    def wait_log(self, text: str) -> None:
        self.process.wait_for(f"{text!r} in the log", lambda: text in self.log())

    def read(self, name: str) -> str:
        """Return the content of a file in the agent's directory, or "" if it does not exist."""
        path = self.dir / name
        return path.read_text() if path.exists() else ""

    def wait_file(self, name: str, lines: int = 1) -> list[str]:
        self.process.wait_for(f"{lines} lines in {name}", lambda: len(self.read(name).splitlines()) >= lines)
        return self.read(name).splitlines()

    def ask(self, method: str, path: str) -> Any:
        return daemons.ask(daemons.UnixConnection(str(self.dir / "agent.sock")), method, "/agent/v1/" + path)


def snapshot(directory: Path) -> dict[str, tuple[bytes, int, int]]:
    """Return the content, mode and modification time of every file in a directory."""
    return {p.name: (p.read_bytes(), p.stat().st_mode, p.stat().st_mtime_ns) for p in directory.iterdir()}
